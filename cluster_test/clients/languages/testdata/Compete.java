import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;

/** Competes for a lock with the Java example. ../doc.go says what it prints. */
final class Compete {
    public static void main(String[] args) throws InterruptedException {
        while (true) {
            try (QuiesceLock lock = new QuiesceLock("job", "")) {
                work(lock, Path.of(args[0]));
            } catch (IOException e) {
                System.out.println(e);
                Thread.sleep(100);
            }
        }
    }

    static void work(QuiesceLock lock, Path stay) throws InterruptedException {
        double until = 0;
        for (int steps = 0; steps < 5 || Files.exists(stay); steps++) {
            double asked = System.nanoTime() / 1e9;
            double left = lock.secondsLeft();
            if (left == 0) {
                while (step(lock.token, until)) {
                    continue;
                }
                return;
            }
            until = asked + left;
            step(lock.token, until);
        }
    }

    static boolean step(long token, double until) throws InterruptedException {
        long now = System.nanoTime();
        if (now / 1e9 >= until) {
            return false;
        }
        System.out.println("work " + token + " " + now / 1000);
        Thread.sleep(5);
        return true;
    }
}
