package dev.kalzu.kvs;

import static java.nio.charset.StandardCharsets.US_ASCII;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ForkJoinPool;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.Semaphore;
import org.junit.jupiter.api.AutoClose;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

class TransportTest {
    // This is less than the 30 seconds after which the HTTP client closes an idle connection anyway.
    private static final Duration PATIENCE = Duration.ofSeconds(20);
    private static final String HEAD = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n";

    @AutoClose
    private ServerSocket server;

    @AutoClose("release")
    private Transport transport;

    private Path authority;

    @BeforeEach
    void listen(@TempDir Path folder) throws IOException {
        server = new ServerSocket(0, 0, InetAddress.ofLiteral("127.0.0.1"));
        server.setSoTimeout((int) PATIENCE.toMillis());
        authority = folder.resolve("ca.crt");
        var variables = Map.of("KVS_SERVER", "127.0.0.1:" + server.getLocalPort(), "KVS_SECRET_DIR", folder.toString());
        transport = new Transport(new Connector(name -> variables.getOrDefault(name, ""), ""));
    }

    @Test
    void aReleaseClosesIdleConnections() throws Exception {
        try (Peer peer = exchange()) {
            transport.release();
            peer.assertClosed();
        }
    }

    @Test
    void aRequestOutlastsARelease() throws Exception {
        Future<Response> response = send();
        try (Peer peer = accept()) {
            transport.release();
            peer.write(HEAD);
            peer.finish(response.get());
            peer.assertClosed();
        }
    }

    @Test
    void aRequestAfterAReleaseLeavesNoConnection() throws Exception {
        transport.release();
        try (Peer peer = exchange()) {
            peer.assertClosed();
        }
    }

    @Test
    void anotherAuthorityClosesAConnectionAfterItsResponse() throws Exception {
        Future<Response> response = send();
        try (Peer peer = accept()) {
            peer.write(HEAD);
            response.get();
            try (var certificate = getClass().getResourceAsStream("p256-pkcs8.pem")) {
                Files.copy(certificate, authority);
            }
            exchange().close();
            peer.finish(response.get());
            peer.assertClosed();
        }
    }

    @Test
    void aRequestDoesNotNeedTheCommonPool() throws Exception {
        int threads = ForkJoinPool.getCommonPoolParallelism();
        var occupied = new CountDownLatch(threads);
        var end = new Semaphore(0);
        try {
            for (int count = 0; count < threads; count++) {
                ForkJoinPool.commonPool().execute(() -> {
                    occupied.countDown();
                    end.acquireUninterruptibly();
                });
            }
            occupied.await();
            exchange().close();
        } finally {
            end.release(threads);
        }
    }

    private Future<Response> send() {
        var response = new FutureTask<>(() -> transport.send(0, "/", Map.of(), null, PATIENCE));
        Threads.start("test", response);
        return response;
    }

    /** Waits for a request on a new connection. */
    private Peer accept() throws IOException {
        Socket socket = server.accept();
        socket.setSoTimeout((int) PATIENCE.toMillis());
        var input = new BufferedReader(new InputStreamReader(socket.getInputStream(), US_ASCII));
        assertEquals("GET / HTTP/1.1", input.lines().takeWhile(line -> !line.isEmpty()).toList().getFirst());
        return new Peer(socket, input);
    }

    /** Completes a request on a new connection. */
    private Peer exchange() throws Exception {
        Future<Response> response = send();
        Peer peer = accept();
        peer.write(HEAD);
        peer.finish(response.get());
        return peer;
    }

    /** The server's end of a connection. */
    private record Peer(Socket socket, BufferedReader input) implements AutoCloseable {
        void write(String text) throws IOException {
            socket.getOutputStream().write(text.getBytes(US_ASCII));
        }

        /** Sends the body, and checks that it arrives. */
        void finish(Response response) throws Exception {
            write("ok");
            try (response) {
                assertEquals("ok", new String(response.readAll(PATIENCE), US_ASCII));
            }
        }

        void assertClosed() throws IOException {
            assertNull(input.readLine());
        }

        @Override
        public void close() throws IOException {
            socket.close();
        }
    }
}
