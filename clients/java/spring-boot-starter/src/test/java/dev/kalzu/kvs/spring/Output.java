package dev.kalzu.kvs.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/** Collects what a test logs, and fails it if that has the value {@link #SECRET}. */
final class Output implements BeforeEachCallback, AfterEachCallback {
    static final String SECRET = "hunter2";

    private final ByteArrayOutputStream bytes = new ByteArrayOutputStream();
    private final PrintStream out = System.out;
    private final PrintStream err = System.err;

    String text() {
        return bytes.toString(UTF_8);
    }

    @Override
    public void beforeEach(ExtensionContext test) {
        System.setOut(new PrintStream(bytes, true, UTF_8));
        System.setErr(System.out);
    }

    @Override
    public void afterEach(ExtensionContext test) {
        System.setOut(out);
        System.setErr(err);
        if (test.getExecutionException().isPresent()) {
            out.println(text());
        }
        if (text().contains(SECRET)) {
            throw new AssertionError("the log has a value:\n" + text());
        }
    }
}
