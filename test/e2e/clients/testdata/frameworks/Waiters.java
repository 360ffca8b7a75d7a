import dev.distlock.DistLock;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.TreeMap;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.FutureTask;

/**
 * Holds a lock on a virtual thread, and starts as many waiters on others as its argument says. After a line of input, it
 * interrupts every tenth waiter, and releases the lock with its own interrupt status set. It prints how the requests have ended.
 */
public class Waiters {
  static final DistLock.Options defaults = new DistLock.Options();
  static final Map<String, Integer> outcomes = new ConcurrentHashMap<>();
  static final List<Thread> waiters = new ArrayList<>();

  static void request() {
    String outcome = "ran";
    try {
      DistLock.run("ledger", defaults, DistLock.Hold::ensureHeld);
    } catch (DistLock.LockException | InterruptedException e) {
      outcome = e.getClass().getSimpleName();
    }
    outcomes.merge(outcome, 1, Integer::sum);
  }

  static boolean keepsInterrupt(int count) throws DistLock.LockException, InterruptedException {
    DistLock.run("ledger", defaults, hold -> {
      for (int i = 0; i < count; i++) waiters.add(Thread.startVirtualThread(Waiters::request));
      new Scanner(System.in).nextLine();
      for (int i = 0; i < count; i += 10) waiters.get(i).interrupt();
      for (int i = 0; i < count; i += 10) waiters.get(i).join();
      Thread.currentThread().interrupt();
    });
    return Thread.interrupted();
  }

  public static void main(String[] arguments) throws Exception {
    var holder = new FutureTask<>(() -> keepsInterrupt(Integer.parseInt(arguments[0])));
    Thread.startVirtualThread(holder);
    System.out.println("the holder is still interrupted: " + holder.get());
    for (Thread waiter : waiters) waiter.join();
    System.out.println(new TreeMap<>(outcomes));
  }
}
