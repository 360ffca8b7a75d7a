import static java.nio.charset.StandardCharsets.UTF_8;

import dev.distlock.DistLock;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** Runs the commands on standard input with the Java client. driver_test.go describes them. */
public class Driver {
  static final BufferedReader input = new BufferedReader(new InputStreamReader(System.in, UTF_8));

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

  static void acquire(String[] words) throws IOException {
    var options = new DistLock.Options();
    for (int i = 2; i < words.length; i++) {
      String[] option = words[i].split("=", 2);
      options = with(options, option[0], option[1]);
    }
    try {
      DistLock.run(words[1], options, hold -> {
        log("enter", hold);
        System.out.println("held " + hold.token() + " " + hold.slot());
        serve(hold);
      });
      System.out.println("ok");
    } catch (DistLock.LockException e) {
      System.out.println(e.getClass().getSimpleName() + " " + e.getMessage());
    } catch (IllegalStateException e) {
      System.out.println("failed");
    } catch (InterruptedException e) {
      System.out.println("canceled");
    }
    Thread.interrupted();
  }

  static void use(DistLock.Hold hold, String[] words) throws IOException, InterruptedException {
    switch (words[0]) {
      case "write" -> {
        try {
          hold.check();
          log("write", hold);
          System.out.println("written");
        } catch (DistLock.Lost e) {
          System.out.println("Lost " + e.getMessage());
        }
      }
      case "block" -> TimeUnit.SECONDS.sleep(Long.parseLong(words[1]));
      case "await-loss" -> {
        hold.lost().toCompletableFuture().join();
        System.out.println("notified");
      }
      case "cancel" -> Thread.currentThread().interrupt();
      default -> throw new IllegalStateException(words[0]);
    }
  }

  static void cancelOn(Path file, Thread requester) {
    CompletableFuture.delayedExecutor(50, TimeUnit.MILLISECONDS).execute(() -> {
      if (Files.exists(file)) requester.interrupt();
      else cancelOn(file, requester);
    });
  }

  static void serve(DistLock.Hold hold) throws IOException, InterruptedException {
    while (true) {
      String line = input.readLine();
      if (line == null || line.equals("end")) return;
      String[] words = line.split(" ");
      switch (words[0]) {
        case "hold" -> acquire(words);
        case "cancel-on" -> cancelOn(Path.of(words[1]), Thread.currentThread());
        default -> use(hold, words);
      }
    }
  }

  public static void main(String[] arguments) throws Exception {
    serve(null);
  }
}
