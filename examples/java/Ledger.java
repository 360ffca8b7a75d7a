import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.regex.Pattern;

/**
 * Books entries while holding the DistLock ledger, using the agent (docs/tasks/agent.md) and Java's standard library.
 *
 * <p>java Ledger.java ENTRY... writes each entry to $STORE, which must reject stale fencing tokens.
 */
public class Ledger {
  static final HttpClient http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

  /** The work named by the option "once" has already succeeded, so the lock was not acquired. */
  static class AlreadyDone extends Exception {}

  /** Acquires a lock and holds it until closed. Stop working when lost() returns true. */
  static class Hold implements AutoCloseable {
    final String token;
    private final InputStream body;
    private final BufferedReader lines;
    private volatile long validUntil;

    Hold(String lock, String options) throws IOException, InterruptedException, AlreadyDone {
      String agent = System.getenv().getOrDefault("DISTLOCK_AGENT", "127.0.0.1:7717");
      String secret = System.getenv().getOrDefault("DISTLOCK_AGENT_SECRET", "");
      var request = HttpRequest.newBuilder(URI.create("http://" + agent + "/v1/locks/" + lock))
          .header("Authorization", "Bearer " + secret)
          .POST(BodyPublishers.ofString(options))
          .build();
      var response = http.send(request, BodyHandlers.ofInputStream()); // blocks until the lock is acquired
      if (response.statusCode() == 204) throw new AlreadyDone();
      body = response.body();
      lines = new BufferedReader(new InputStreamReader(body));
      String first = lines.readLine();
      if (response.statusCode() != 200) throw new IOException(first);
      token = field(first, "\"token\":\"(\\d+)\"");
      extend(first);
      var listener = new Thread(this::listen);
      listener.setDaemon(true);
      listener.start();
    }

    /** Also true if the agent stops sending heartbeats. */
    boolean lost() {
      return System.nanoTime() - validUntil >= 0;
    }

    private void listen() {
      try {
        for (String line; (line = lines.readLine()) != null && !line.contains("\"lost\":"); ) extend(line);
      } catch (IOException e) {
        // the agent has exited
      }
      validUntil = System.nanoTime();
    }

    private void extend(String line) {
      validUntil = System.nanoTime() + (long) (1e9 * Double.parseDouble(field(line, "\"validForSeconds\":([\\d.e-]+)")));
    }

    private static String field(String line, String pattern) {
      return Pattern.compile(pattern).matcher(line).results().findFirst().orElseThrow().group(1);
    }

    @Override
    public void close() throws IOException {
      body.close(); // this releases the lock
    }
  }

  /** Sends the token so that the store can reject a late write. For databases, see docs/tasks/fencing.md. */
  static void book(String entry, String token) throws IOException, InterruptedException {
    var request = HttpRequest.newBuilder(URI.create(System.getenv("STORE")))
        .header("Fencing-Token", token)
        .PUT(BodyPublishers.ofString(entry))
        .build();
    var response = http.send(request, BodyHandlers.ofString());
    if (response.statusCode() >= 300) throw new IOException(response.body());
  }

  public static void main(String[] entries) throws Exception {
    try (var hold = new Hold("ledger", "{\"waitSeconds\": 600}")) {
      for (String entry : entries) {
        if (hold.lost()) throw new IllegalStateException("the lock was lost");
        book(entry, hold.token);
      }
    } catch (AlreadyDone e) {
      // nothing to do
    }
  }
}
