package dev.kalzu.kvs.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.context.annotation.Bean;

/** Starts against a server that lists one key, since a fake store has neither cache files nor roll calls. */
@Timeout(60)
class CacheTest {
    // These are static so that a bean can hold a roll call.
    private static final BlockingQueue<String> ANSWERS = new LinkedBlockingQueue<>();
    private static volatile OutputStream stream;

    @RegisterExtension
    final Output output = new Output();

    private final HttpServer server = HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0), 0);
    private volatile String stored;

    @TempDir
    private Path folder;

    static class Mail {
        @Bean
        @ConditionalOnProperty("mail.enabled")
        String mailer(@Value("${mail.host}") String host) {
            return host;
        }
    }

    static class Crashing {
        @Bean
        String database() throws IOException, InterruptedException {
            throw new IllegalStateException(callRoll());
        }
    }

    CacheTest() throws IOException {
        server.createContext("/kv/app/_changes", this::list);
        server.createContext("/api/instances", exchange -> {
            ANSWERS.add(new String(exchange.getRequestBody().readAllBytes(), UTF_8));
            exchange.sendResponseHeaders(204, -1);
            exchange.close();
        });
        server.start();
    }

    @AfterEach
    void stopServer() {
        server.stop(0);
    }

    @Test
    void anApplicationConfirmsAndSavesNothingUntilItHasStarted() throws IOException, InterruptedException {
        Throwable failure = assertThrows(RuntimeException.class, () -> start(Crashing.class, "{\"host\": \"a\"}"));
        assertTrue(failure.getMessage().contains("\"busy\""), failure.getMessage());
        assertFalse(Files.exists(folder.resolve("cache")));
        try (var app = start(Mail.class, "{\"host\": \"b\"}")) {
            assertEquals("b", app.property("mail.host"));
            assertTrue(Files.exists(folder.resolve("cache")));
            String answer = callRoll();
            assertTrue(answer.contains("\"running\""), answer);
        }
    }

    @Test
    void theLogNamesTheWayOutOfARefusalThatDependsOnACondition() throws IOException {
        try (var app = start(Mail.class, "{\"enabled\": true, \"host\": \"a\"}")) {
            send(put("{\"enabled\": false}") + "event: settled\ndata: {}\n\n");
            while (app.error("app") == null && !Thread.currentThread().isInterrupted()) {
                Thread.onSpinWait();
            }
        }
        Path marker = folder.resolve("cache.refused");
        try (var app = start(Mail.class, "{\"enabled\": false}")) {
            assertEquals("a", app.context.getBean("mailer"));
            assertTrue(output.text().contains("delete " + marker));
        }
        Files.delete(marker);
        try (var app = start(Mail.class, "{\"enabled\": false}")) {
            assertNull(app.error("app"));
            assertFalse(app.context.containsBean("mailer"));
        }
    }

    private Application start(Class<?> configuration, String mail) {
        stored = mail;
        return new Application(configuration, "kvs:app", "kvs.server=localhost:" + server.getAddress().getPort(),
                "kvs.cache-file=" + folder.resolve("cache"));
    }

    private void list(HttpExchange exchange) throws IOException {
        exchange.getResponseHeaders().add("Content-Type", "text/event-stream");
        exchange.getResponseHeaders().add("Preference-Applied", "settle=10");
        exchange.sendResponseHeaders(200, 0);
        stream = exchange.getResponseBody();
        send(put(stored) + "event: caught-up\nid: cursor\ndata: {}\n\n");
    }

    private static String put(String mail) {
        return "event: put\ndata: {\"key\": \"app/mail\", \"uuid\": \"%s\", \"timestamp\": %d, \"order\": \"%<d\", \"data\": %s}\n\n"
                .formatted(UUID.randomUUID(), System.currentTimeMillis(), mail);
    }

    private static String callRoll() throws IOException, InterruptedException {
        send("event: settled\ndata: {\"calls\": [\"call\"]}\n\n");
        return ANSWERS.take();
    }

    private static void send(String events) throws IOException {
        stream.write(events.getBytes(UTF_8));
        stream.flush();
    }
}
