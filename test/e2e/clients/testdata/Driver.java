import static java.nio.charset.StandardCharsets.UTF_8;

import dev.distlock.DistLock;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.concurrent.Callable;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.function.Supplier;

/** Runs the commands on standard input with the Java client. driver_test.go describes them. With the argument async, it uses callAsync. */
public class Driver {
  static final BufferedReader input = new BufferedReader(new InputStreamReader(System.in, UTF_8));
  static boolean async;
  static Runnable join;
  static volatile CompletableFuture<Void> pending = new CompletableFuture<>(); // the latest hold command, if async

  static void log(String event, DistLock.Hold hold) throws IOException {
    Files.writeString(Path.of(System.getenv("LOG")), event + " " + hold.token() + "\n", StandardOpenOption.APPEND);
  }

  static DistLock.Options with(DistLock.Options options, String name, String value) {
    return switch (name) {
      case "waitSeconds" -> options.waitSeconds(Integer.parseInt(value));
      case "leaseSeconds" -> options.leaseSeconds(Integer.parseInt(value));
      case "aheadSeconds" -> options.aheadSeconds(Integer.parseInt(value));
      case "permits" -> options.permits(Integer.parseInt(value));
      case "mode" -> value.equals("Shared") ? options.shared() : options.exclusive();
      case "key" -> options.key(value.equals("null") ? null : value);
      case "once" -> options.once(value);
      case "reentrant" -> options.reentrant();
      case "reason" -> options.reason(value);
      case "link" -> options.link(value);
      default -> throw new IllegalArgumentException(name);
    };
  }

  static DistLock.Options parse(String[] words) {
    var options = new DistLock.Options();
    for (int i = 2; i < words.length; i++) {
      String[] option = words[i].split("=", 2);
      options = with(options, option[0], option[1]);
    }
    return options;
  }

  /** Prints the outcome of a request. A cause follows in brackets. */
  static Void report(Object result, Throwable error) {
    if (error == null) System.out.println("ok");
    else if (error instanceof InterruptedException || error instanceof CancellationException) System.out.println("canceled");
    else if (error instanceof IllegalStateException) System.out.println("failed");
    else System.out.println(error.getClass().getSimpleName() + " " + error.getMessage() + (error.getCause() == null ? "" : " [caused by " + error.getCause() + "]"));
    return null;
  }

  static CompletableFuture<Void> later(Callable<Void> work) {
    var stage = new CompletableFuture<Void>();
    CompletableFuture.delayedExecutor(20, TimeUnit.MILLISECONDS, task -> new Thread(task).start()).execute(() -> {
      try {
        stage.complete(work.call());
      } catch (Exception e) {
        stage.completeExceptionally(e);
      }
    });
    return stage;
  }

  static Void runBlock(DistLock.Hold hold) throws IOException, InterruptedException {
    log("enter", hold);
    System.out.println("held " + hold.token() + " " + hold.slot());
    serve(hold);
    return null;
  }

  static void acquire(String[] words) throws IOException {
    if (async) {
      pending = DistLock.callAsync(words[1], parse(words), hold -> later(() -> runBlock(hold)));
      pending.handle(Driver::report).join();
      return;
    }
    try {
      report(DistLock.call(words[1], parse(words), Driver::runBlock), null);
    } catch (DistLock.LockException | IllegalStateException | InterruptedException e) {
      report(null, e);
    }
    Thread.interrupted();
  }

  static void writeOnce(String[] words) {
    DistLock.callAsync(words[1], parse(words), hold -> {
      log("enter", hold);
      return later(() -> {
        log("write", hold);
        return null;
      });
    }).handle(Driver::report);
  }

  static void nest(String[] words) {
    var joined = new CompletableFuture<Void>();
    Supplier<CompletableFuture<Void>> request = () -> DistLock.callAsync(words[1], parse(words), hold -> {
      log("enter", hold);
      return joined;
    });
    var result = words[0].equals("nest-later") ? joined.thenCompose(nothing -> request.get()) : request.get();
    join = () -> {
      joined.complete(null);
      result.handle(Driver::report).join();
    };
  }

  static void use(DistLock.Hold hold, String[] words) throws IOException, InterruptedException {
    switch (words[0]) {
      case "write" -> {
        try {
          hold.ensureHeld();
          log("write", hold);
          System.out.println("written");
        } catch (DistLock.UncheckedLost e) {
          System.out.println("Lost " + e.getMessage());
        }
      }
      case "block" -> TimeUnit.SECONDS.sleep(Long.parseLong(words[1]));
      case "await-loss" -> {
        hold.lost().toCompletableFuture().join();
        System.out.println("notified");
      }
      case "exit" -> System.exit(Integer.parseInt(words[1]));
      case "cancel" -> Thread.currentThread().interrupt();
      default -> throw new IllegalStateException(words[0]);
    }
  }

  static void cancelOn(Path file, Thread requester) {
    CompletableFuture.delayedExecutor(50, TimeUnit.MILLISECONDS).execute(() -> {
      if (!Files.exists(file)) cancelOn(file, requester);
      else if (async) pending.cancel(true);
      else requester.interrupt();
    });
  }

  static void serve(DistLock.Hold hold) throws IOException, InterruptedException {
    while (true) {
      String line = input.readLine();
      if (line == null || line.equals("end")) return;
      String[] words = line.split(" ");
      switch (words[0]) {
        case "hold" -> acquire(words);
        case "background" -> writeOnce(words);
        case "nest", "nest-later" -> nest(words);
        case "join" -> join.run();
        case "cancel-on" -> cancelOn(Path.of(words[1]), Thread.currentThread());
        default -> use(hold, words);
      }
    }
  }

  public static void main(String[] arguments) throws Exception {
    async = arguments.length > 0 && arguments[0].equals("async");
    serve(null);
  }
}
