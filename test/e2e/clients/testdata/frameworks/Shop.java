import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;

/** The application around the manual's handler for the JDK's HTTP server. frameworks_test.go describes its protocol. */
public class Shop {
  static final Map<String, CountDownLatch> finished = new ConcurrentHashMap<>();

  static String entryOf(HttpExchange exchange) {
    String path = exchange.getRequestURI().getPath();
    return path.substring(path.lastIndexOf('/') + 1);
  }

  static CountDownLatch latchOf(String entry) {
    return finished.computeIfAbsent(entry, key -> new CountDownLatch(1));
  }

  static void store(HttpExchange exchange, long token) throws InterruptedException {
    String entry = entryOf(exchange);
    System.out.println("enter " + entry);
    latchOf(entry).await();
    System.out.println("leave " + entry);
  }

  static HttpServer newServer() throws IOException {
    var server = HttpServer.create(new InetSocketAddress(InetAddress.getByName("127.0.0.1"), 0), 1000);
    server.createContext("/finish/", exchange -> {
      latchOf(entryOf(exchange)).countDown();
      exchange.sendResponseHeaders(200, -1);
      exchange.close();
    });
    return server;
  }

  static void serve(HttpServer server) {
    server.start();
    System.out.println("serving " + server.getAddress().getPort());
  }
}
