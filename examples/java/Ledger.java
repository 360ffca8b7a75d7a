import dev.distlock.DistLock;
import java.io.IOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;

/**
 * Books entries while holding the DistLock ledger, using the agent (docs/services/agent.md). It writes each entry to
 * $STORE, which must reject stale fencing tokens.
 *
 * <pre>
 * javac -d bin/classes clients/java/DistLock.java
 * java -cp bin/classes examples/java/Ledger.java ENTRY...
 * </pre>
 */
public class Ledger {
  static final HttpClient http = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

  /** Sends the token so that the store can reject a late write. For SQL, see docs/services/transactions.md. */
  static void book(String entry, long token) throws IOException, InterruptedException {
    var request = HttpRequest.newBuilder(URI.create(System.getenv("STORE")))
        .header("Fencing-Token", Long.toString(token))
        .PUT(BodyPublishers.ofString(entry))
        .build();
    var response = http.send(request, BodyHandlers.ofString());
    if (response.statusCode() >= 300) throw new IOException(response.body());
  }

  public static void main(String[] entries) throws Exception {
    DistLock.run("ledger", new DistLock.Options().waitSeconds(600), hold -> {
      for (String entry : entries) {
        hold.ensureHeld();
        book(entry, hold.token());
      }
    });
  }
}
