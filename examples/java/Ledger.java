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
 * Books entries while it holds the DistLock ledger, with the agent (docs/tasks/agent.md) and Java's own library.
 *
 * <p>java Ledger.java ENTRY... writes each entry to $STORE, which refuses a token that is lower than one it has seen.
 */
public class Ledger {
  static final HttpClient http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

  /** Waits for a lock, and holds it until it is closed. When lost() is true, stop. */
  static class Hold implements AutoCloseable {
    final String token;
    private final InputStream answer;
    private final BufferedReader lines;
    private volatile long validUntil;

    Hold(String lock, String options) throws IOException, InterruptedException {
      String agent = System.getenv().getOrDefault("DISTLOCK_AGENT", "127.0.0.1:7717");
      String secret = System.getenv().getOrDefault("DISTLOCK_AGENT_SECRET", "");
      var request = HttpRequest.newBuilder(URI.create("http://" + agent + "/v1/locks/" + lock))
          .header("Authorization", "Bearer " + secret)
          .POST(BodyPublishers.ofString(options))
          .build();
      var response = http.send(request, BodyHandlers.ofInputStream()); // comes when it is our turn
      answer = response.body();
      lines = new BufferedReader(new InputStreamReader(answer));
      String first = lines.readLine();
      if (response.statusCode() != 200) throw new IOException(first);
      token = field(first, "\"token\":\"(\\d+)\"");
      heard(first);
      var listener = new Thread(this::listen);
      listener.setDaemon(true);
      listener.start();
    }

    /** Also true if the agent stands still: then no line comes any more. */
    boolean lost() {
      return System.nanoTime() - validUntil >= 0;
    }

    private void listen() {
      try {
        for (String line; (line = lines.readLine()) != null && !line.contains("\"lost\":"); ) heard(line);
      } catch (IOException e) {
        // the agent has ended
      }
      validUntil = System.nanoTime();
    }

    private void heard(String line) {
      validUntil = System.nanoTime() + (long) (1e9 * Double.parseDouble(field(line, "\"validForSeconds\":([\\d.e-]+)")));
    }

    private static String field(String line, String pattern) {
      return Pattern.compile(pattern).matcher(line).results().findFirst().orElseThrow().group(1);
    }

    @Override
    public void close() throws IOException {
      answer.close(); // this releases the lock
    }
  }

  /** Every write has the token, so that a late one is refused. docs/tasks/fencing.md has this for databases. */
  static void book(String entry, String token) throws IOException, InterruptedException {
    var request = HttpRequest.newBuilder(URI.create(System.getenv("STORE")))
        .header("Fencing-Token", token)
        .PUT(BodyPublishers.ofString(entry))
        .build();
    var answer = http.send(request, BodyHandlers.ofString());
    if (answer.statusCode() >= 300) throw new IOException(answer.body());
  }

  public static void main(String[] entries) throws Exception {
    try (var hold = new Hold("ledger", "{\"waitSeconds\": 600}")) {
      for (String entry : entries) {
        if (hold.lost()) throw new IllegalStateException("the lock was lost");
        book(entry, hold.token);
      }
    }
  }
}
