package dev.distlock;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.SocketTimeoutException;
import java.net.URLEncoder;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.SocketChannel;
import java.util.HashMap;
import java.util.Map;
import java.util.StringJoiner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Holds DistLocks through {@code kubectl distlock agent}. See docs/tasks/agent.md in the DistLock repository.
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

  private static final ThreadLocal<Hold> innermost = new ThreadLocal<>();

  private DistLock() {}

  /** The base of all exceptions. */
  public abstract static class LockException extends Exception {
    /** The requested name, which tells a nested request's exception apart. */
    public final String lock;

    LockException(String message, String lock) {
      super(message);
      this.lock = lock;
    }
  }

  /** The lock is held, by others or by an enclosing callback. The callback has not run. */
  public static final class Busy extends LockException {
    Busy(String message, String lock) { super(message, lock); }
  }

  /** The agent or the cluster is unavailable or overloaded. The callback has not run. */
  public static final class Unavailable extends LockException {
    Unavailable(String message, String lock) { super(message, lock); }
  }

  /** The request is invalid or not permitted, or the lock does not exist. The callback has not run. */
  public static final class Invalid extends LockException {
    Invalid(String message, String lock) { super(message, lock); }
  }

  /** The work named by {@code once} has already succeeded. The callback has not run. */
  public static final class AlreadyDone extends LockException {
    AlreadyDone(String message, String lock) { super(message, lock); }
  }

  /** The hold has ended early, so another holder might have overlapped the callback. */
  public static final class Lost extends LockException {
    Lost(String message, String lock) { super(message, lock); }
  }

  /** The callback has succeeded, but its {@code once} record is not known to be stored, so the work can run again. */
  public static final class NotRecorded extends LockException {
    NotRecorded(String message, String lock) { super(message, lock); }
  }

  /** The options of the agent's API. Each method returns a copy, so threads can share an instance. */
  public static final class Options {
    private final Map<String, Object> fields = new HashMap<>();

    /** Selects the defaults, which include waiting indefinitely. */
    public Options() {}

    public Options waitSeconds(int seconds) { return with("waitSeconds", seconds); }
    public Options leaseSeconds(int seconds) { return with("leaseSeconds", seconds); }
    public Options aheadSeconds(int seconds) { return with("aheadSeconds", seconds); }
    public Options shared() { return with("mode", "Shared"); }
    public Options exclusive() { return with("mode", "Exclusive"); }
    public Options permits(int permits) { return with("permits", permits); }
    public Options key(String key) { return with("key", key); }
    public Options once(String work) { return with("once", work); }
    public Options reentrant() { return with("reentrant", true); }
    public Options reason(String reason) { return with("reason", reason); }
    public Options link(String url) { return with("link", url); }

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
   * Holds a lock, or several comma-separated ones, until the callback ends, and returns its result. An interrupt ends
   * the wait, but never releases a lock in use.
   */
  public static <T, E extends Exception> T call(String lock, Options options, Call<T, E> work) throws E, LockException, InterruptedException {
    boolean once = options.fields.get("once") != null;
    Hold outer = innermost.get();
    Hold hold = acquire(lock, options.with("within", outer == null ? null : outer.id));
    boolean succeeded = false;
    try {
      try {
        hold.check(); // the process might have been paused since the grant
      } catch (Lost e) {
        throw new Unavailable(e.getMessage(), lock);
      }
      var watcher = new Thread(hold::watch, "distlock");
      watcher.setDaemon(true);
      watcher.start();
      innermost.set(hold);
      T result = work.call(hold);
      boolean interrupted = Thread.currentThread().isInterrupted();
      hold.check();
      if (once && interrupted) throw new NotRecorded("the callback returned after its thread was interrupted", lock);
      succeeded = true;
      return result;
    } finally {
      innermost.set(outer);
      hold.release(succeeded, succeeded && once);
    }
  }

  private static Hold acquire(String lock, Options options) throws LockException, InterruptedException {
    Object wait = options.fields.get("waitSeconds");
    double patience = wait instanceof Integer seconds ? Math.max(seconds, 0) + AGENT_TIMEOUT : Double.POSITIVE_INFINITY;
    String path = "/v1/locks/" + URLEncoder.encode(lock, UTF_8).replace("+", "%20").replace(".", "%2E");
    var stream = new Request(Agent.fromEnvironment(), "POST", path, patience, encode(options.fields));
    stream.interruptible = true;
    Response response = stream.response();
    if (response.status == 200) return new Hold(lock, stream, response.line);
    stream.close();
    if (Thread.interrupted()) throw new InterruptedException("while waiting for DistLock " + lock);
    throw switch (response.status) {
      case 204 -> new AlreadyDone("the work \"" + options.fields.get("once") + "\" has already succeeded", lock);
      case 409 -> new Busy(response.error(), lock);
      case 410 -> new Lost(response.error(), lock);
      case 408, 502, 503 -> new Unavailable(response.error(), lock);
      case Response.FAILED -> new Unavailable("no response from the agent: " + response.error(), lock);
      default -> new Invalid(response.error(), lock);
    };
  }

  /** One acquisition of a lock. It is safe for use by several threads. */
  public static final class Hold {
    private final String lock;
    private final String id;
    private final long token;
    private final String slot;
    private final CompletableFuture<Lost> lost = new CompletableFuture<>();
    private final Object mutex = new Object(); // guards the fields below
    private final Request stream;
    private Time deadline;
    private long silentAt; // as System.nanoTime()
    private String loss;
    private boolean ended;

    private Hold(String lock, Request stream, Map<String, String> first) {
      this.lock = lock;
      this.stream = stream;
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

    /** Completes after a loss. Use it to cancel slow work, and {@link #check} to decide whether to go on. */
    public CompletionStage<Lost> lost() { return lost.minimalCompletionStage(); }

    /** Throws unless the lock is still held. Past the deadline, it waits for the agent's confirmation. */
    public void check() throws Lost {
      Lost error;
      synchronized (mutex) {
        if (ended) throw new Lost("the lock was released when its callback ended", lock);
        readLines();
        while (loss == null && deadline.left() <= 0) {
          confirm();
          readLines();
        }
        if (loss == null) return;
        error = new Lost("the lock was lost: " + loss, lock);
      }
      lost.complete(error); // runs the caller's actions, so not under the mutex
      throw error;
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
      }
    }

    private boolean agentIsWorking() {
      readLines();
      return loss == null && silentAt - System.nanoTime() > 0;
    }

    private void release(boolean succeeded, boolean record) throws LockException {
      try {
        synchronized (mutex) {
          ended = true;
          if (loss != null && !succeeded) return; // the agent might not respond, and closing the stream is enough
        }
        var request = new Request(stream.agent, "DELETE", "/v1/holds/" + id + (record ? "?done=true" : ""), AGENT_TIMEOUT, "");
        Response response = request.response();
        request.close();
        if (succeeded && response.status == 410) throw new Lost("the lock was lost: " + response.error(), lock);
        if (record && response.status != 204) throw new NotRecorded("the work might not be recorded: " + response.error(), lock);
      } finally {
        stream.close();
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
  }

  /** A status and the first line of the body. */
  private record Response(int status, Map<String, String> line) {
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
    boolean interruptible;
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
        return new Response(status, status == 204 ? Map.of() : decode(awaitLine()));
      } catch (IOException | IllegalArgumentException | IndexOutOfBoundsException e) {
        return new Response(Response.FAILED, Map.of("error", e.toString()));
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
      boolean interrupted = Thread.interrupted(); // it would end the selection at once
      try (var selector = Selector.open()) {
        boolean mayWait = patience > 0 || keepWaiting.getAsBoolean();
        if (!mayWait || (interrupted && interruptible)) throw new SocketTimeoutException("the agent has not responded in time");
        patience -= POLL;
        channel.register(selector, operation);
        selector.select((long) (POLL * 1000));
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

  /** Encodes a flat JSON object. A null key is sent, and rejected, because omitting it would lock the parent. */
  private static String encode(Map<String, Object> fields) {
    var json = new StringJoiner(",", "{", "}");
    fields.forEach((name, value) -> json.add(quote(name) + ":" + (value instanceof String text ? quote(text) : value)));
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
