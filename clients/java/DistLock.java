package dev.distlock;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.io.UncheckedIOException;
import java.lang.reflect.Method;
import java.net.InetSocketAddress;
import java.net.SocketTimeoutException;
import java.net.URLEncoder;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.SocketChannel;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.function.Function;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/**
 * Holds DistLocks through {@code kubectl distlock agent}. See docs/services/java.md in the DistLock repository.
 *
 * <pre>{@code
 * DistLock.run("orders", new DistLock.Options().key(orderId).waitSeconds(30), hold -> charge(orderId, hold.token()));
 * }</pre>
 *
 * <p>The agent keeps the lock for as long as one connection stays open, so only the end of the callback closes it.
 */
@SuppressWarnings("serial") // the exceptions are not stored
public final class DistLock {
  // All durations are in seconds.
  private static final double POLL = 0.1; // how often a connection is read
  private static final double AGENT_TIMEOUT = 30; // how long the agent can take to respond, beyond the requested wait
  private static final double MAX_SILENCE = 5; // a working agent sends a line at least every three seconds
  private static final double MIN_PATIENCE = 0.3; // for a confirmation; the next holder starts at least 0.6 seconds after the deadline
  private static final long QUIET_WAIT = 10; // how long call waits for a future before it logs that

  // The types whose work starts at a subscription. They are matched by name, because most are not on the class path.
  private static final Pattern LAZY_TYPE = Pattern.compile(String.join("|",
      "java\\.util\\.concurrent\\.Flow\\$Publisher",
      "org\\.reactivestreams\\.Publisher",
      "io\\.reactivex\\.(rxjava\\d+\\.core\\.)?(Observable|Single|Maybe|Completable)Source",
      "io\\.reactivex\\.(rxjava\\d+\\.)?parallel\\.ParallelFlowable",
      "io\\.smallrye\\.mutiny\\.Uni",
      "rx\\.(Observable|Single|Completable)"));

  private static final ThreadLocal<List<Hold>> holds = ThreadLocal.withInitial(List::of); // around this thread, innermost first

  private DistLock() {}

  /** The base of all checked exceptions. */
  public abstract static class LockException extends Exception {
    /** The requested name, which tells a nested request's exception apart. */
    public final String lock;

    LockException(String message, String lock) {
      super(message);
      this.lock = lock;
    }
  }

  /** The lock is held, possibly by another thread of this process. The callback has not run. */
  public static final class Busy extends LockException {
    Busy(String message, String lock) { super(message, lock); }
  }

  /** The agent or the cluster is unavailable or overloaded. The callback has not run. */
  public static final class Unavailable extends LockException {
    Unavailable(String message, String lock) { super(message, lock); }
  }

  /**
   * The request is invalid or not permitted, the lock does not exist, or the caller's own hold blocks the request. The
   * callback has not run, unless the error is that it has returned a reactive type.
   */
  public static final class Invalid extends LockException {
    Invalid(String message, String lock) { super(message, lock); }
  }

  /** The work named by {@code once} has already succeeded. The callback has not run. */
  public static final class AlreadyDone extends LockException {
    AlreadyDone(String message, String lock) { super(message, lock); }
  }

  /**
   * The hold has ended early, so another holder might have overlapped the callback. A nested request also fails with it,
   * without running its callback, if an enclosing callback does not succeed.
   */
  public static final class Lost extends LockException {
    Lost(String message, String lock) { super(message, lock); }
  }

  /** Wraps {@link Lost} for {@link Hold#ensureHeld}. It is unchecked, so that frameworks roll a transaction back. */
  public static final class UncheckedLost extends RuntimeException {
    /** The requested name, which tells a nested request's exception apart. */
    public final String lock;

    UncheckedLost(Lost cause) {
      super(cause.getMessage(), cause);
      lock = cause.lock;
    }
  }

  /** The callback has succeeded, but its {@code once} record is not known to be stored, so the work can run again. */
  public static final class NotRecorded extends LockException {
    NotRecorded(String message, String lock) { super(message, lock); }
  }

  /**
   * The options of the agent's API. Each method returns a copy, so threads can share an instance. A Duration is
   * rounded up to whole seconds.
   */
  public static final class Options {
    private final Map<String, Object> fields = new HashMap<>();

    /** Selects the defaults, which include waiting indefinitely. */
    public Options() {}

    public Options waitSeconds(int seconds) { return with("waitSeconds", seconds); }
    public Options leaseSeconds(int seconds) { return with("leaseSeconds", seconds); }
    public Options aheadSeconds(int seconds) { return with("aheadSeconds", seconds); }
    public Options waitAtMost(Duration limit) { return with("waitSeconds", roundUp(limit)); }
    public Options lease(Duration lease) { return with("leaseSeconds", roundUp(lease)); }
    public Options ahead(Duration ahead) { return with("aheadSeconds", roundUp(ahead)); }
    public Options shared() { return with("mode", "Shared"); }
    public Options exclusive() { return with("mode", "Exclusive"); }
    public Options permits(int permits) { return with("permits", permits); }
    public Options key(String key) { return with("key", key); }
    public Options keys(String... keys) { return keys(keys == null ? null : Arrays.asList(keys)); }
    public Options keys(List<String> keys) { return with("keys", keys == null ? null : new ArrayList<>(keys)); }
    public Options once(String work) { return with("once", work); }
    public Options reentrant() { return with("reentrant", true); }
    public Options reason(String reason) { return with("reason", reason); }
    public Options link(String url) { return with("link", url); }

    private static long roundUp(Duration duration) { return (long) Math.ceil(duration.getSeconds() + duration.getNano() / 1e9); }

    private Options with(String name, Object value) {
      var copy = new Options();
      copy.fields.putAll(fields);
      copy.fields.put(name, value);
      return copy;
    }
  }

  /** Work with a result. */
  public interface Call<T, E extends Exception> {
    T call(Hold hold) throws E, LockException, InterruptedException;
  }

  /** Work without a result. */
  public interface Run<E extends Exception> {
    void run(Hold hold) throws E, LockException, InterruptedException;
  }

  /** Is {@link #call} for work without a result. */
  public static <E extends Exception> void run(String lock, Options options, Run<E> work) throws E, LockException, InterruptedException {
    DistLock.<Void, E>call(lock, options, hold -> {
      work.run(hold);
      return null;
    });
  }

  /**
   * Holds a lock, or several comma-separated ones, until the callback ends, and returns its result. If the result is
   * a future, it also waits until that has completed, and records {@code once} only if it has succeeded. To avoid blocking
   * the thread, use {@link #callAsync}. An interrupt ends either wait, but never releases a lock in use. A reactive result,
   * such as a {@code Mono}, is {@link Invalid}, because its work would run after the release.
   */
  public static <T, E extends Exception> T call(String lock, Options options, Call<T, E> work) throws E, LockException, InterruptedException {
    return DistLock.<T, E>runHolding(lock, options, active(holds.get()), Thread.currentThread()::isInterrupted, work, DistLock::asFuture);
  }

  /**
   * Holds a lock until the stage that the callback returns has completed. It returns at once, and a new thread waits for
   * the lock and runs the callback. The result completes after the release, and reports every failure, including a loss.
   * Canceling the result ends the wait, but never releases a lock in use.
   */
  public static <T> CompletableFuture<T> callAsync(String lock, Options options, Call<? extends CompletionStage<T>, Exception> work) {
    var result = new CompletableFuture<T>();
    List<Hold> enclosing = active(holds.get());
    startDaemon(() -> {
      try {
        result.complete(DistLock.<T, Exception>runHolding(lock, options, enclosing, result::isDone, hold -> {
          if (result.isDone()) throw new CancellationException();
          return futureOf(work.call(hold)).join();
        }, CompletableFuture::completedFuture));
      } catch (Throwable e) {
        result.completeExceptionally(e instanceof CompletionException && e.getCause() != null ? e.getCause() : e);
      }
    });
    return result;
  }

  /** Acquires the lock, runs the callback, and releases the lock. Before that, it waits for the future that workBehind returns for the callback's result. */
  private static <T, E extends Exception> T runHolding(String lock, Options options, List<Hold> enclosing, BooleanSupplier canceled, Call<T, E> work,
      Function<T, Future<?>> workBehind) throws E, LockException, InterruptedException {
    Hold hold = acquire(lock, options, enclosing, canceled);
    List<Hold> previous = holds.get();
    boolean succeeded = false;
    boolean finishesLater = false;
    try {
      hold.watchExit();
      enclosing.forEach(Hold::readLoss); // it might have arrived together with the grant
      try {
        hold.check(); // the process might have been paused since the grant
      } catch (Lost e) {
        throw causedBy(e, new Unavailable(e.getMessage(), hold.lock));
      }
      checkEnclosing(lock, enclosing);
      startDaemon(hold::watch);
      holds.set(Stream.concat(Stream.of(hold), enclosing.stream()).toList());
      T result = work.call(hold);
      boolean interrupted = Thread.currentThread().isInterrupted();
      Future<?> future = workBehind.apply(result);
      try {
        succeeded = awaitSuccess(hold, future, interrupted);
      } catch (InterruptedException e) { // it does not stop the future's work
        finishesLater = true;
        startDaemon(() -> finishLater(hold, future, interrupted));
        throw causedBy(e, new InterruptedException("DistLock " + lock + " stays held until the future that the callback returned has completed"));
      }
      return result; // a future reports its own failure
    } finally {
      holds.set(previous);
      hold.failed = !succeeded || canceled.getAsBoolean();
      if (!finishesLater) hold.release(succeeded);
    }
  }

  /** Ends a hold whose caller has stopped waiting for the future, and so cannot receive an error. */
  private static void finishLater(Hold hold, Future<?> future, boolean interrupted) {
    try {
      boolean succeeded = false;
      try {
        succeeded = awaitSuccessUninterruptibly(hold, future, interrupted);
      } finally {
        hold.release(succeeded);
      }
    } catch (LockException e) {
      warn("DistLock " + hold.lock + ", after its call was interrupted: " + e);
    }
  }

  /** Repeats a request that the agent has ended only because of an enclosing hold. */
  private static Hold acquire(String lock, Options options, List<Hold> enclosing, BooleanSupplier canceled) throws LockException, InterruptedException {
    Number limit = (Number) options.fields.get("waitSeconds");
    long wait = limit == null ? 0 : limit.longValue();
    long began = System.nanoTime();
    BooleanSupplier unwanted = () -> canceled.getAsBoolean() || enclosing.stream().anyMatch(Hold::hasFailed);
    List<Hold> within = enclosing;
    while (true) {
      within = active(within);
      Hold outer = within.isEmpty() ? null : within.get(0);
      boolean canEnd = heldByOtherThreads(namesOf(lock, options), within);
      try {
        return requestHold(lock, options, outer, canEnd, unwanted);
      } catch (LockException e) {
        checkEnclosing(lock, enclosing);
        long left = wait - Duration.ofNanos(System.nanoTime() - began).getSeconds();
        boolean timedOut = wait > 0 && left <= 0;
        boolean outlived = e instanceof Lost && outer != null && outer.ended;
        boolean blockedByCaller = e instanceof Busy && !timedOut && canEnd;
        if (!outlived && !blockedByCaller) throw e;
        if (blockedByCaller && limit == null) {
          throw new Busy("an enclosing callback on another thread holds the lock, so waiting could deadlock: "
              + "if that callback can end without this request, set waitSeconds", lock);
        }
        if (blockedByCaller) within = List.of();
        if (wait > 0) options = options.with("waitSeconds", Math.max(left, 1));
      }
    }
  }

  private static List<Hold> active(List<Hold> enclosing) {
    return enclosing.stream().filter(hold -> !hold.ended).toList();
  }

  /** A nested request outlives only a callback that has succeeded. */
  private static void checkEnclosing(String lock, List<Hold> enclosing) throws Lost {
    for (Hold outer : enclosing) {
      if (outer.hasFailed()) throw new Lost("the enclosing callback of " + outer.lock + " has failed, was canceled or has lost its lock", lock);
    }
  }

  /** Reports whether some of the holds have a requested lock, and all of those can end during the wait. */
  private static boolean heldByOtherThreads(List<String> names, List<Hold> enclosing) {
    List<Hold> holders = enclosing.stream().filter(hold -> !Collections.disjoint(hold.names, names)).toList();
    return !holders.isEmpty() && holders.stream().noneMatch(hold -> hold.thread == Thread.currentThread());
  }

  /** Identifies the requested locks within this process. It does not encode keys, as the agent does. */
  private static List<String> namesOf(String lock, Options options) {
    if (options.fields.get("keys") instanceof List<?> keys) return keys.stream().map(key -> lock.strip() + "." + key).toList();
    String suffix = options.fields.containsKey("key") ? "." + options.fields.get("key") : "";
    return Stream.of(lock.split(",")).map(name -> name.strip() + suffix).toList();
  }

  private static Hold requestHold(String lock, Options options, Hold outer, boolean outerCanEnd, BooleanSupplier canceled)
      throws LockException, InterruptedException {
    Object wait = options.fields.get("waitSeconds");
    double patience = wait instanceof Number seconds ? Math.max(seconds.doubleValue(), 0) + AGENT_TIMEOUT : Double.POSITIVE_INFINITY;
    String path = "/v1/locks/" + URLEncoder.encode(lock, UTF_8).replace("+", "%20").replace(".", "%2E");
    String body = encode(options.with("within", outer == null ? null : outer.id).fields);
    var stream = new Request(Agent.fromEnvironment(), "POST", path, patience, body);
    stream.canceled = canceled;
    Response response = stream.response();
    if (response.status == 200) return new Hold(lock, options, stream, response.line);
    stream.close();
    if (Thread.interrupted()) throw new InterruptedException("while waiting for DistLock " + lock);
    boolean blocksItself = response.line.containsKey("nested") && !outerCanEnd;
    if (blocksItself) throw new Invalid(response.error(), lock); // on Busy, the caller might skip its work every time
    throw switch (response.status) {
      case 204 -> new AlreadyDone("the work \"" + options.fields.get("once") + "\" has already succeeded", lock);
      case 409 -> new Busy(response.error(), lock);
      case 410 -> new Lost(response.error(), lock);
      case 408, 502, 503 -> new Unavailable(response.error(), lock);
      case Response.FAILED -> causedBy(response.cause, new Unavailable(stream.agent.noResponse(response.error()), lock));
      default -> new Invalid(response.error(), lock);
    };
  }

  /** Returns a completed future for a result that is not one itself. */
  private static Future<?> asFuture(Object result) {
    if (result instanceof CompletionStage<?> stage) return futureOf(stage);
    if (result instanceof Future<?> future) return future;
    return CompletableFuture.completedFuture(result);
  }

  /**
   * Waits for the work behind a callback's result, and returns false if that has failed. The argument interrupted says
   * whether the callback returned after an interrupt, and so might have left its work incomplete.
   */
  private static boolean awaitSuccess(Hold hold, Future<?> future, boolean interrupted) throws LockException, InterruptedException {
    try {
      rejectLazy(hold.lock, awaitValue(hold.lock, future));
    } catch (ExecutionException | CancellationException e) {
      return false;
    }
    hold.check();
    if (hold.once && interrupted) throw new NotRecorded("the callback returned after its thread was interrupted", hold.lock);
    return true;
  }

  private static boolean awaitSuccessUninterruptibly(Hold hold, Future<?> future, boolean interrupted) throws LockException {
    while (true) {
      try {
        return awaitSuccess(hold, future, interrupted);
      } catch (InterruptedException e) {
        // the future's work still needs the lock
      }
    }
  }

  private static Object awaitValue(String lock, Future<?> future) throws ExecutionException, InterruptedException {
    try {
      return future.get(QUIET_WAIT, TimeUnit.SECONDS);
    } catch (TimeoutException e) {
      warn("call is holding DistLock " + lock + " and waiting for the future that its callback returned: to return at once, use callAsync");
      return future.get();
    }
  }

  private static void rejectLazy(String lock, Object result) throws Invalid {
    if (result == null || !isLazy(result.getClass())) return;
    throw new Invalid("callback: returned " + result.getClass().getName() + ", whose work would run after the release: convert it to a future "
        + "inside the callback, as with Reactor's toFuture(), RxJava's toCompletionStage() or Mutiny's subscribeAsCompletionStage(), "
        + "and use callAsync", lock);
  }

  private static boolean isLazy(Class<?> type) {
    if (type == null) return false;
    if (LAZY_TYPE.matcher(type.getName()).matches()) return true;
    return isLazy(type.getSuperclass()) || Stream.of(type.getInterfaces()).anyMatch(DistLock::isLazy);
  }

  private static void warn(String message) {
    System.getLogger(DistLock.class.getName()).log(System.Logger.Level.WARNING, message);
  }

  /** A stage need not support toCompletableFuture. */
  private static <T> CompletableFuture<T> futureOf(CompletionStage<T> stage) {
    var future = new CompletableFuture<T>();
    stage.whenComplete((value, error) -> {
      if (error == null) future.complete(value);
      else future.completeExceptionally(error);
    });
    return future;
  }

  private static void startDaemon(Runnable task) {
    newDaemon(task).start();
  }

  private static Thread newDaemon(Runnable task) {
    var thread = new Thread(task, "distlock");
    thread.setDaemon(true);
    return thread;
  }

  /** Returns the exception with a cause, which can be null. */
  private static <E extends Exception> E causedBy(Exception cause, E exception) {
    if (cause != null) exception.initCause(cause);
    return exception;
  }

  /** One acquisition of a lock. It is safe for use by several threads. */
  public static final class Hold {
    private final String lock;
    private final String id;
    private final long token;
    private final String slot;
    private final List<String> names;
    private final boolean once;
    private final Thread exitHook = new Thread(this::reportExit, "distlock");
    private final Thread thread = Thread.currentThread(); // runs the callback
    private final CompletableFuture<Lost> lost = new CompletableFuture<>();
    private final Object mutex = new Object(); // guards the fields below
    private final Request stream;
    private Time deadline;
    private long silentAt; // as System.nanoTime()
    private Exception lossCause;
    private volatile String loss; // a nested request reads this and the next fields without the mutex
    private volatile boolean ended;
    private volatile boolean failed; // the callback has ended with an error, a cancellation or a loss

    private Hold(String lock, Options options, Request stream, Map<String, String> first) {
      this.lock = lock;
      this.stream = stream;
      names = namesOf(lock, options);
      once = options.fields.get("once") != null;
      id = first.get("id");
      token = Long.parseLong(first.get("token"));
      slot = first.getOrDefault("slot", "");
      deadline = stream.emptyAt;
      extend(stream, first, true);
    }

    /** Returns the fencing token. Send it with every write. */
    public long token() { return token; }

    /** Returns the comma-separated slots, if the lock has any. */
    public String slot() { return slot; }

    /** Completes after a loss. Use it to cancel slow work, and {@link #ensureHeld} to decide whether to go on. */
    public CompletionStage<Lost> lost() { return lost.minimalCompletionStage(); }

    /** Throws {@link UncheckedLost} unless the lock is still held. Past the deadline, it waits for the agent's confirmation. */
    public void ensureHeld() {
      try {
        check();
      } catch (Lost e) {
        throw new UncheckedLost(e);
      }
    }

    /** Is private, because {@code @Transactional} commits on a checked exception by default. */
    private void check() throws Lost {
      Lost error;
      synchronized (mutex) {
        if (ended) throw new Lost("the lock was released when its callback ended", lock);
        readLines();
        while (loss == null && deadline.left() <= 0) {
          confirm();
          readLines();
        }
        if (loss == null) return;
        error = causedBy(lossCause, new Lost("the lock was lost: " + loss, lock));
      }
      lost.complete(error); // runs the caller's actions, so not under the mutex
      throw error;
    }

    private boolean hasFailed() { return failed || loss != null; }

    private void readLoss() {
      synchronized (mutex) {
        if (!ended) readLines();
      }
    }

    private void watch() {
      try {
        while (true) {
          Thread.sleep((long) (POLL * 1000));
          check();
        }
      } catch (Lost | InterruptedException e) {
        // nothing is left to watch
      }
    }

    private void watchExit() {
      try {
        Runtime.getRuntime().addShutdownHook(exitHook);
      } catch (IllegalStateException e) {
        // the JVM is already exiting
      }
    }

    private void unwatchExit() {
      try {
        Runtime.getRuntime().removeShutdownHook(exitHook);
      } catch (IllegalStateException e) {
        // the JVM is already exiting
      }
    }

    /**
     * System.exit skips the end of a callback, which would report a loss or record the work. A hook cannot read the exit
     * code, so it only reports that. It uses no logger, because that closes in a concurrent hook.
     */
    private void reportExit() {
      readLoss();
      String prefix = "distlock: " + lock + ": the JVM is exiting before the callback has ended";
      if (loss != null) {
        System.err.println(prefix + ", and the lock was lost: " + loss);
      } else if (once) {
        System.err.println(prefix + ", so its run-once work might not be recorded: if the work is complete, return from the callback before System.exit");
      }
    }

    private void readLines() {
      try {
        while (loss == null) {
          String text = stream.readLine();
          if (text == null) return;
          Map<String, String> line = decode(text);
          loss = line.get("lost");
          extend(stream, line, false);
        }
      } catch (IOException | IllegalArgumentException e) {
        loss = e.toString();
        lossCause = e;
      }
    }

    private void extend(Request source, Map<String, String> line, boolean restore) {
      double validFor = Double.parseDouble(line.getOrDefault("validForSeconds", "0"));
      silentAt = Time.now().plus(Math.min(validFor, MAX_SILENCE)).nanos;
      Time promised = source.emptyAt.plus(validFor);
      boolean mayExtend = restore || deadline.left() > 0;
      if (mayExtend && promised.left() > deadline.left()) deadline = promised;
    }

    /** Asks the agent. A silent agent gets little time, so that the loss is reported before a successor starts. */
    private void confirm() {
      var request = new Request(stream.agent, "GET", "/v1/holds/" + id, MIN_PATIENCE, "");
      request.keepWaiting = this::agentIsWorking;
      Response response = request.response();
      request.close();
      if (response.status == 200) {
        extend(request, response.line, true);
      } else if (response.status == Response.FAILED && agentIsWorking()) {
        LockSupport.parkNanos((long) (POLL * 1e9)); // the agent drops a connection if this process pauses before it sends the request
      } else if (loss == null) {
        loss = response.error();
        lossCause = response.cause;
      }
    }

    private boolean agentIsWorking() {
      readLines();
      return loss == null && silentAt - System.nanoTime() > 0;
    }

    private void release(boolean succeeded) throws LockException {
      boolean record = succeeded && once;
      try {
        synchronized (mutex) {
          ended = true;
          if (loss != null && !succeeded) return; // the agent might not respond, and closing the stream is enough
        }
        var request = new Request(stream.agent, "DELETE", "/v1/holds/" + id + (record ? "?done=true" : ""), AGENT_TIMEOUT, "");
        Response response = request.response();
        request.close();
        if (response.status == 410) failed = true;
        if (succeeded && response.status == 410) throw new Lost("the lock was lost: " + response.error(), lock);
        if (record && response.status != 204) {
          throw causedBy(response.cause, new NotRecorded("the work might not be recorded: " + response.error(), lock));
        }
      } finally {
        stream.close();
        unwatchExit();
      }
    }
  }

  /** A time on two clocks, because the monotonic one stops during a suspend and the wall clock can be set back. */
  private record Time(long nanos, long wallMillis) {
    static Time now() { return new Time(System.nanoTime(), System.currentTimeMillis()); }

    Time plus(double seconds) { return new Time(nanos + (long) (seconds * 1e9), wallMillis + (long) (seconds * 1e3)); }

    double left() { return Math.min((nanos - System.nanoTime()) / 1e9, (wallMillis - System.currentTimeMillis()) / 1e3); }
  }

  private record Agent(InetSocketAddress address, String secret) {
    static Agent fromEnvironment() throws Invalid {
      String address = System.getenv().getOrDefault("DISTLOCK_AGENT", "");
      Matcher parts = Pattern.compile("([^:]*):(\\d{1,5})").matcher(address.isEmpty() ? "127.0.0.1:7717" : address);
      if (!parts.matches() || Integer.parseInt(parts.group(2)) > 65535) {
        throw new Invalid("DISTLOCK_AGENT: \"" + address + "\": must be a host and a port, such as 127.0.0.1:7717", "");
      }
      String secret = System.getenv().getOrDefault("DISTLOCK_AGENT_SECRET", "");
      if (secret.contains("\r") || secret.contains("\n")) {
        throw new Invalid("DISTLOCK_AGENT_SECRET: contains a line break: remove it, also for the agent", "");
      }
      return new Agent(new InetSocketAddress(parts.group(1), Integer.parseInt(parts.group(2))), secret);
    }

    String noResponse(String problem) {
      String remedy = "start kubectl distlock agent, or kubectl distlock test-agent for tests, and check DISTLOCK_AGENT";
      return "no response from the agent at " + address.getHostString() + ":" + address.getPort() + ": " + problem + ": " + remedy;
    }
  }

  /** A status and the first line of the body. Only a failed request has a cause. */
  private record Response(int status, Map<String, String> line, Exception cause) {
    static final int FAILED = 0; // there was no response

    String error() { return line.getOrDefault("error", "status " + status); }
  }

  /**
   * An HTTP/1.0 request. An HTTP library would hide when a line arrived, and might use a proxy or a timeout. The channel
   * never blocks, because an interrupt closes a blocking one.
   */
  private static final class Request {
    Time emptyAt = Time.now(); // every unread line was sent after this time
    BooleanSupplier keepWaiting = () -> false; // can extend the patience
    BooleanSupplier canceled = () -> false;
    final Agent agent;
    private final ByteBuffer message;
    private final ByteBuffer received = ByteBuffer.allocate(4096).limit(0);
    private final ByteArrayOutputStream partial = new ByteArrayOutputStream();
    private double patience; // counts down only while waiting, so a pause does not use it up
    private SocketChannel channel;

    Request(Agent agent, String method, String path, double patience, String body) {
      String head = method + " " + path + " HTTP/1.0\r\nHost: localhost\r\nAuthorization: Bearer " + agent.secret + "\r\n";
      this.agent = agent;
      message = UTF_8.encode(head + "Content-Length: " + body.getBytes(UTF_8).length + "\r\n\r\n" + body);
      this.patience = patience;
    }

    /** Sends the request, and waits for the response. */
    Response response() {
      try {
        channel = SocketChannel.open();
        channel.configureBlocking(false);
        channel.connect(agent.address);
        while (!channel.finishConnect()) await(SelectionKey.OP_CONNECT);
        while (message.hasRemaining()) {
          if (channel.write(message) == 0) await(SelectionKey.OP_WRITE);
        }
        int status = Integer.parseInt(awaitLine(), 9, 12, 10);
        while (!awaitLine().isBlank()) continue; // a header
        return new Response(status, status == 204 ? Map.of() : decode(awaitLine()), null);
      } catch (IOException | IllegalArgumentException | IndexOutOfBoundsException e) {
        return new Response(Response.FAILED, Map.of("error", e.toString()), e);
      }
    }

    /** Returns the next line, or null if it has not arrived. */
    String readLine() throws IOException {
      while (true) {
        while (received.hasRemaining()) {
          byte next = received.get();
          partial.write(next);
          if (next != '\n') continue;
          String line = partial.toString(UTF_8);
          partial.reset();
          return line;
        }
        Time before = Time.now();
        int count = channel.read(received.clear());
        received.flip();
        if (count < 0) throw new IOException("the agent has closed the connection");
        if (count > 0) continue;
        if (partial.size() == 0) emptyAt = before;
        return null;
      }
    }

    private String awaitLine() throws IOException {
      while (true) {
        String line = readLine();
        if (line != null) return line;
        await(SelectionKey.OP_READ);
      }
    }

    private void await(int operation) throws IOException {
      if (canceled.getAsBoolean()) throw new InterruptedIOException("the request was canceled");
      boolean interrupted = Thread.interrupted(); // it would end the selection at once
      try (var selector = Selector.open()) {
        boolean mayWait = patience > 0 || keepWaiting.getAsBoolean();
        if (!mayWait) throw new SocketTimeoutException("the agent has not responded in time");
        patience -= POLL;
        channel.register(selector, operation);
        Selection.await(selector);
      } finally {
        if (interrupted) Thread.currentThread().interrupt();
      }
    }

    void close() {
      try {
        if (channel != null) channel.close();
      } catch (IOException e) {
        // the descriptor is freed anyway
      }
    }
  }

  /**
   * Waits for a channel. On Java 21, a virtual thread keeps its carrier thread while it selects, and there are at most 256
   * carriers, so the waiters could leave none for the holder. A virtual thread therefore lets a platform thread select.
   */
  private static final class Selection {
    private static final Executor platformThreads = Executors.newCachedThreadPool(DistLock::newDaemon);
    private static final Method IS_VIRTUAL = findIsVirtual(); // null on Java 17

    /** Returns when the selector's channel is ready, and after POLL at the latest. It keeps the interrupt status. */
    static void await(Selector selector) throws IOException {
      if (!onVirtualThread()) {
        select(selector);
        return;
      }
      try {
        CompletableFuture.runAsync(() -> selectUnchecked(selector), platformThreads).join();
      } catch (CompletionException e) {
        throw new IOException(e.getCause());
      }
    }

    private static void select(Selector selector) throws IOException {
      selector.select((long) (POLL * 1000));
    }

    private static void selectUnchecked(Selector selector) {
      try {
        select(selector);
      } catch (IOException e) {
        throw new UncheckedIOException(e);
      }
    }

    private static boolean onVirtualThread() {
      try {
        return IS_VIRTUAL != null && (boolean) IS_VIRTUAL.invoke(Thread.currentThread());
      } catch (ReflectiveOperationException e) {
        throw new AssertionError("Thread.isVirtual is public, and throws nothing", e);
      }
    }

    private static Method findIsVirtual() {
      try {
        return Thread.class.getMethod("isVirtual");
      } catch (NoSuchMethodException e) {
        return null;
      }
    }
  }

  /** Encodes a JSON object. A null key is sent, and rejected, because omitting it would request the parent. */
  private static String encode(Map<String, Object> fields) {
    var json = new StringJoiner(",", "{", "}");
    fields.forEach((name, value) -> json.add(quote(name) + ":" + encodeValue(value)));
    return json.toString();
  }

  private static String encodeValue(Object value) {
    if (value instanceof String text) return quote(text);
    if (!(value instanceof List<?> elements)) return String.valueOf(value);
    var json = new StringJoiner(",", "[", "]");
    elements.forEach(element -> json.add(encodeValue(element)));
    return json.toString();
  }

  private static String quote(String text) {
    Matcher special = Pattern.compile("[\"\\\\\\x00-\\x1f]").matcher(text);
    return '"' + special.replaceAll(match -> String.format("\\\\u%04x", (int) match.group().charAt(0))) + '"';
  }

  private static final Pattern FIELD = Pattern.compile("\"(\\w+)\":(?:\"((?:[^\"\\\\]++|\\\\.)*+)\"|([^,}]+))");
  private static final Pattern ESCAPE = Pattern.compile("\\\\u(\\p{XDigit}{4})|\\\\.");

  /** Decodes a flat JSON object as the agent writes it, without spaces. */
  private static Map<String, String> decode(String json) {
    var fields = new HashMap<String, String>();
    Matcher field = FIELD.matcher(json);
    while (field.find()) {
      fields.put(field.group(1), field.group(2) == null ? field.group(3) : unquote(field.group(2)));
    }
    return fields;
  }

  private static String unquote(String text) {
    return ESCAPE.matcher(text).replaceAll(match -> {
      String hex = match.group(1);
      String plain = hex == null ? match.group().translateEscapes() : Character.toString(Integer.parseInt(hex, 16));
      return Matcher.quoteReplacement(plain);
    });
  }
}
