import java.io.IOException;

/** Writes a row under a lock, and shows that MySQL refuses the token of a former holder. */
final class Report {
    public static void main(String[] args) throws IOException {
        long former = report();
        report();
        write(former); // as if the first holder had been paused just before its write
    }

    static long report() throws IOException {
        try (QuiesceLock lock = new QuiesceLock("report", "wait=30s")) {
            if (lock.secondsLeft() < 1) {
                throw new IOException("the lock is lost, or about to be");
            }
            write(lock.token);
            return lock.token;
        }
    }

    /** Use your own JDBC driver here. The standard library has none, so this runs the command line client. */
    static void write(long token) throws IOException {
        String update = "UPDATE reports SET runs = runs + 1, fence_token = " + token + " WHERE id = 1 AND fence_token <= " + token;
        ProcessBuilder command = new ProcessBuilder("mysql", "-Ne", update + "; SELECT ROW_COUNT()", "shop");
        Process mysql = command.redirectError(ProcessBuilder.Redirect.INHERIT).start();
        int changed = Integer.parseInt(new String(mysql.getInputStream().readAllBytes()).strip());
        System.out.println("token " + token + ": " + (changed > 0 ? "written" : "refused"));
    }
}
