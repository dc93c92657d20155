import java.io.IOException;
import java.util.concurrent.CompletableFuture;
import java.util.stream.DoubleStream;
import java.util.stream.Stream;

/** Uses the Java example in the way that the argument names, and prints what it gets. */
final class Use {
    private static final int ASKERS = 4;
    private static final int QUESTIONS = 300;

    public static void main(String[] args) throws IOException, InterruptedException {
        try (QuiesceLock lock = new QuiesceLock("job", "")) {
            System.out.println("result: " + (args[0].equals("loss") ? loss(lock) : threads(lock)));
        }
    }

    static DoubleStream answers(QuiesceLock lock) {
        return DoubleStream.generate(lock::secondsLeft).limit(QUESTIONS);
    }

    static String threads(QuiesceLock lock) {
        var askers = Stream.generate(() -> CompletableFuture.supplyAsync(
            () -> answers(lock).anyMatch(left -> left == 0), task -> new Thread(task).start())).limit(ASKERS).toList();
        return askers.stream().filter(CompletableFuture::join).count() + " zeros";
    }

    static String loss(QuiesceLock lock) throws InterruptedException {
        lock.secondsLeft();
        System.out.println("holding");
        while (lock.secondsLeft() > 0) {
            Thread.sleep(10);
        }
        return Math.round(answers(lock).sum()) + " seconds";
    }
}
