import dev.distlock.DistLock;
import java.io.IOException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;

/** A program for the client of version 0.7.0. It must keep compiling and working unchanged. */
public class Program {
  static String outcome(DistLock.Options options) throws InterruptedException {
    try {
      return DistLock.call("ledger", options, hold -> CompletableFuture.completedFuture("ran")).join();
    } catch (DistLock.LockException e) {
      return e.getClass().getSimpleName() + " " + e.lock;
    }
  }

  public static void main(String[] arguments) throws IOException, DistLock.LockException, InterruptedException {
    var defaults = new DistLock.Options();
    DistLock.Call<DistLock.Hold, IOException> work = outer -> {
      CompletionStage<DistLock.Lost> lost = outer.lost();
      if (outer.token() <= 0 || !outer.slot().isEmpty() || lost.toCompletableFuture().isDone()) throw new IOException("not held");
      System.out.println(outcome(defaults));
      DistLock.run("ledger", defaults.reentrant(), inner -> System.out.println("shared " + (inner.token() == outer.token())));
      outer.check();
      return outer;
    };
    DistLock.Hold ended = DistLock.call("ledger", defaults.waitSeconds(30).leaseSeconds(60).aheadSeconds(1).exclusive().reason("a test"), work);
    try {
      ended.check();
    } catch (DistLock.Lost e) {
      DistLock.LockException checked = e;
      System.out.println("Lost " + checked.lock);
    }
    System.out.println(outcome(defaults.key("user:42").once("work")));
    System.out.println(outcome(defaults.key("user:42").once("work")));
    System.out.println(outcome(defaults.leaseSeconds(1)));
  }
}
