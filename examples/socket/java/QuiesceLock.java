import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.UnixDomainSocketAddress;
import java.nio.ByteBuffer;
import java.nio.channels.SelectionKey;
import java.nio.channels.Selector;
import java.nio.channels.SocketChannel;

/** A lock through Quiesce's local socket, for one thread. Copy this file; docs/socket.md describes the protocol. */
final class QuiesceLock implements AutoCloseable {
    final long token;
    private final SocketChannel channel;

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
    double secondsLeft() {
        String[] words = ask("ping " + Math.floorDiv(System.nanoTime(), 1_000_000), 5000).split(" ");
        return words[0].equals("valid") ? Math.max(0, Long.parseLong(words[1]) / 1e3 - System.nanoTime() / 1e9) : 0;
    }

    /** Returns the answer, or a text that says why there is none. A timeout of 0 waits without a limit. */
    private String ask(String line, long timeoutMillis) {
        try (Selector selector = Selector.open()) { // a channel has no read timeout of its own
            channel.configureBlocking(false).register(selector, SelectionKey.OP_READ);
            channel.write(UTF_8.encode(line + "\n"));
            ByteBuffer answer = ByteBuffer.allocate(8192);
            while (selector.select(key -> { }, timeoutMillis) > 0 && channel.read(answer) > 0) {
                String text = new String(answer.array(), 0, answer.position(), UTF_8);
                if (text.contains("\n")) {
                    return text.substring(0, text.indexOf('\n'));
                }
            }
            return "the agent does not answer";
        } catch (IOException e) {
            return e.toString();
        }
    }

    @Override
    public void close() throws IOException {
        channel.close();
    }
}
