import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.SocketChannel;

/** A lock through Quiesce's local socket. Several threads may use it. Copy this file; docs/socket.md describes the protocol. */
final class QuiesceLock implements AutoCloseable {
    final long token;
    private final SocketChannel channel;
    private final ByteBuffer input = ByteBuffer.allocate(8192);
    private boolean lost;
    private int unanswered;

    /** Waits for a lock, and holds it until close is called. The name must have no spaces. */
    QuiesceLock(String name, String options) throws IOException {
        channel = SocketChannel.open(UnixDomainSocketAddress.of(System.getenv("QUIESCE_SOCKET")));
        String answer = ask("lock " + name + " " + options, 0);
        if (!answer.startsWith("granted ")) {
            channel.close();
            throw new IOException("lock " + name + ": " + answer);
        }
        token = Long.parseLong(answer.split(" ")[1]);
    }

    /** Returns how long you may work from now on. Ask before each step, and stop if it is too little. */
    synchronized double secondsLeft() {
        if (lost) {
            return 0;
        }
        String[] words = ask("ping " + Math.floorDiv(System.nanoTime(), 1_000_000), 5000).split(" ");
        return words[0].equals("valid") ? Math.max(0, Long.parseLong(words[1]) / 1e3 - System.nanoTime() / 1e9) : 0;
    }

    /** Returns the answer, or a text that says why there is none. A timeout of 0 waits without a limit. */
    private String ask(String line, long timeoutMillis) {
        try (Selector selector = Selector.open()) { // a channel has no read timeout of its own
            channel.configureBlocking(false).register(selector, SelectionKey.OP_READ);
            channel.write(UTF_8.encode(line + "\n"));
            unanswered++;
            String answer = "";
            while (unanswered > 0 && !lost) { // the answers to pings that have timed out come first
                answer = readLine(selector, timeoutMillis);
                unanswered--;
                lost = answer.startsWith("lost ") || answer.startsWith("error "); // no answer follows these
            }
            return answer;
        } catch (IOException e) {
            return e.toString();
        }
    }

    private String readLine(Selector selector, long timeoutMillis) throws IOException {
        for (int length = 0; ; length++) {
            while (length == input.position()) {
                if (selector.select(key -> { }, timeoutMillis) == 0 || channel.read(input) <= 0) {
                    throw new IOException("the agent does not answer");
                }
            }
            if (input.get(length) == '\n') {
                String line = new String(input.array(), 0, length, UTF_8);
                input.flip().position(length + 1).compact();
                return line;
            }
        }
    }

    @Override
    public void close() throws IOException {
        channel.close();
    }
}
