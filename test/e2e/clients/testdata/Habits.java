import dev.distlock.DistLock;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Flow;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.logging.Logger;
import java.util.stream.Stream;

/** Runs the case of TestClients_LanguageHabits that its argument names. */
public class Habits {
  static final DistLock.Options defaults = new DistLock.Options();
  static final Logger logger = Logger.getLogger(DistLock.class.getName());

  static void expire() throws IOException, InterruptedException {
    var request = HttpRequest.newBuilder(URI.create("http://" + System.getenv("DISTLOCK_AGENT") + "/test/expire/ledger"))
        .header("Authorization", "Bearer " + System.getenv("DISTLOCK_AGENT_SECRET"))
        .POST(HttpRequest.BodyPublishers.noBody());
    HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build().send(request.build(), HttpResponse.BodyHandlers.discarding());
  }

  static String outcome(CompletableFuture<?> result) {
    return result.handle((value, error) -> error == null ? String.valueOf(value) : error.getClass().getSimpleName()).join();
  }

  static String request(DistLock.Options options) {
    return outcome(DistLock.callAsync("ledger", options, hold -> CompletableFuture.completedFuture("ran")));
  }

  static void lossInTransaction() throws Exception {
    try {
      DistLock.run("ledger", defaults, hold -> {
        hold.ensureHeld();
        expire();
        List.of("credit").forEach(entry -> hold.ensureHeld());
      });
    } catch (RuntimeException e) { // the default rule of @Transactional
      System.out.println("rolled back after " + e.getCause().getClass().getSimpleName());
    }
  }

  /** The future ends only when call logs that it is waiting. */
  static void unfinishedFuture() throws Exception {
    var work = new CompletableFuture<String>();
    long began = System.nanoTime();
    logger.setFilter(entry -> {
      System.out.println("after ten seconds: " + (System.nanoTime() - began >= TimeUnit.SECONDS.toNanos(10)));
      System.out.println("names callAsync: " + entry.getMessage().contains("callAsync"));
      System.out.println(request(defaults.waitSeconds(0)));
      work.complete("done");
      return false;
    });
    var result = DistLock.call("ledger", defaults, hold -> work.minimalCompletionStage());
    System.out.println(result.toCompletableFuture().getNow("unfinished"));
    logger.setFilter(null);
  }

  /** The lock outlasts the interrupted call. Its work is recorded if the future succeeds, unless the callback itself was interrupted. */
  static void interruptedWaitForFuture() throws Exception {
    logger.setUseParentHandlers(false); // the last case logs NotRecorded
    for (String ending : List.of("succeeds", "fails", "interrupted-callback")) {
      var once = defaults.once(ending);
      Thread caller = Thread.currentThread();
      var work = new FutureTask<String>(() -> "done") {
        @Override
        public String get(long timeout, TimeUnit unit) throws InterruptedException, ExecutionException, TimeoutException {
          if (Thread.currentThread() == caller) caller.interrupt();
          return super.get(timeout, unit);
        }
      };
      try {
        DistLock.call("ledger", once, hold -> {
          if (ending.equals("interrupted-callback")) caller.interrupt();
          return work;
        });
      } catch (InterruptedException e) {
        System.out.println("interrupted");
      }
      System.out.println(request(defaults.waitSeconds(1)));
      if (ending.equals("fails")) work.cancel(false);
      else work.run();
      System.out.println(request(once));
    }
  }

  interface Mono extends org.reactivestreams.Publisher {}

  static class Single implements io.reactivex.rxjava3.core.SingleSource {}

  static class Newsletter {
    public void subscribe() {}
  }

  /** Only a reactive type is rejected, also behind a future, and its work is not recorded. */
  static void lazyResult() throws Exception {
    Flow.Publisher<String> flow = subscriber -> {};
    List<Object> results = List.of(flow, new Mono() {}, new Single() {}, new io.smallrye.mutiny.Uni() {}, CompletableFuture.completedFuture(flow));
    for (Object result : results) reportResult(result, defaults.once("work-" + results.indexOf(result)));
    reportResult(flow, defaults);
    var once = defaults.once("async");
    System.out.println(outcome(DistLock.callAsync("ledger", once, hold -> CompletableFuture.completedFuture(flow))) + " " + request(once));
    reportResult(new Newsletter(), defaults.once("plain"));
  }

  static void reportResult(Object result, DistLock.Options options) throws Exception {
    try {
      DistLock.call("ledger", options, hold -> result);
      System.out.println("returned " + request(options));
    } catch (DistLock.Invalid e) {
      System.out.println((e.getMessage().contains("toFuture()") ? "Invalid " : e.getMessage()) + request(options));
    }
  }

  static void futureWithOnce() throws Exception {
    var once = defaults.once("work");
    var later = CompletableFuture.delayedExecutor(100, TimeUnit.MILLISECONDS);
    System.out.println(outcome(DistLock.call("ledger", once, hold -> CompletableFuture.supplyAsync(() -> List.of().get(0), later))));
    var lossInFuture = new FutureTask<Void>(() -> {
      expire();
      return null;
    });
    try {
      DistLock.call("ledger", once, hold -> {
        later.execute(lossInFuture);
        return lossInFuture;
      });
    } catch (DistLock.Lost e) {
      System.out.println("Lost");
    }
    System.out.println(outcome(DistLock.call("ledger", once, hold -> CompletableFuture.supplyAsync(() -> "ran", later))));
    System.out.println(request(once));
  }

  /** An application can commit half of its work on a checked exception. */
  static void checkedMethods() {
    System.out.println(Stream.of(DistLock.Hold.class.getMethods()).filter(method -> List.of(method.getExceptionTypes()).contains(DistLock.Lost.class)).toList());
  }

  static void canceledResult() {
    var started = new CompletableFuture<Void>();
    var work = new CompletableFuture<String>();
    var result = DistLock.callAsync("ledger", defaults.once("work"), hold -> {
      started.complete(null);
      return work;
    });
    started.join();
    result.cancel(true);
    System.out.println(request(defaults.waitAtMost(Duration.ofMillis(500))));
    work.complete("done");
    System.out.println(request(defaults.once("work")));
  }

  static void followUp() throws Exception {
    DistLock.run("ledger", defaults, hold -> {
      for (var options : List.of(defaults, defaults.waitSeconds(0), defaults.waitSeconds(1))) {
        Throwable error = DistLock.callAsync("ledger", options, CompletableFuture::completedFuture).handle((value, e) -> e).join();
        System.out.println(error.getClass().getSimpleName() + " " + error.getMessage().contains("reentrant"));
      }
      try {
        DistLock.run("ledger", defaults.waitSeconds(3600), inner -> {});
      } catch (DistLock.Invalid e) {
        System.out.println("Invalid on its own thread");
      }
    });
  }

  static void followUpOfCanceledResult() {
    var started = new CompletableFuture<CompletableFuture<String>>();
    var work = new CompletableFuture<String>();
    var result = DistLock.callAsync("ledger", defaults, hold -> {
      started.complete(DistLock.callAsync("ledger", defaults.waitSeconds(60), inner -> work));
      return work;
    });
    var followUp = started.join();
    result.cancel(true);
    work.complete("ran");
    System.out.println(outcome(followUp));
  }

  /** A request from another thread is Busy, and not Invalid, only if the client sees that it has a key in common with the hold. */
  static void keysOfOtherThread() throws Exception {
    String quoted = "\"B\"";
    DistLock.run("ledger", defaults.keys("A", quoted), hold -> {
      System.out.println(request(defaults.key(quoted)) + " " + request(defaults.keys(List.of("C", "A"))) + " " + request(defaults.keys("C", "D")));
      try {
        DistLock.run("ledger", defaults.keys("E", quoted).waitSeconds(3600), inner -> {});
      } catch (DistLock.Invalid e) {
        System.out.println("Invalid on its own thread");
      }
    });
    System.out.println(request(defaults.keys("A", "A").waitSeconds(0)));
    System.out.println(request(defaults.keys()) + " " + request(defaults.keys("A", null)) + " " + request(defaults.keys((List<String>) null)));
  }

  static void durations() {
    System.out.println(request(defaults.lease(Duration.ofMillis(2001)).ahead(Duration.ofMinutes(1)).waitAtMost(Duration.ofDays(1))));
    System.out.println(request(defaults.lease(Duration.ofSeconds(2))));
    System.out.println(request(defaults.waitAtMost(Duration.ofSeconds(1L << 32))));
  }

  /**
   * After a cancellation or an interrupt, a hold ends in the background. The agent can serve the next request before that thread
   * has its response, and an exit at that moment would warn that the work might not be recorded.
   */
  static void awaitClientThreads() throws InterruptedException {
    for (Thread thread : Thread.getAllStackTraces().keySet()) {
      if (thread.getName().equals("distlock")) thread.join();
    }
  }

  public static void main(String[] arguments) throws Exception {
    switch (arguments[0]) {
      case "LossInTransaction" -> lossInTransaction();
      case "UnfinishedFuture" -> unfinishedFuture();
      case "InterruptedWaitForFuture" -> interruptedWaitForFuture();
      case "LazyResult" -> lazyResult();
      case "FutureWithOnce" -> futureWithOnce();
      case "CheckedMethods" -> checkedMethods();
      case "CanceledResult" -> canceledResult();
      case "FollowUpCall" -> followUp();
      case "FollowUpOfCanceledResult" -> followUpOfCanceledResult();
      case "KeysOfOtherThread" -> keysOfOtherThread();
      case "Durations" -> durations();
      default -> throw new IllegalArgumentException(arguments[0]);
    }
    awaitClientThreads();
  }
}
