// KVS with the classes of Java 17 or newer. Set KVS_SERVER, such as http://127.0.0.1:8080, and KVS_TOKEN.
// Run it with: java Client.java
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpResponse.BodyHandler;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.function.BiConsumer;

public class Client {
    static final String SERVER = System.getenv("KVS_SERVER");
    static final HttpClient HTTP = HttpClient.newHttpClient();
    static final String TOKEN = System.getenv("KVS_TOKEN");

    static <T> HttpResponse<T> call(String method, String path, String body, BodyHandler<T> as, String... headers)
            throws IOException, InterruptedException {
        var request = HttpRequest.newBuilder(URI.create(SERVER + path))
                .method(method, BodyPublishers.ofString(body))
                .header("Authorization", "Bearer " + TOKEN)
                .header("Content-Type", "application/json");
        if (headers.length > 0) request.headers(headers);
        HttpResponse<T> response = HTTP.send(request.build(), as);
        if (response.statusCode() >= 300) throw new IOException(method + " " + path + ": " + response.statusCode());
        return response;
    }

    /** Passes on each change below a prefix. After a break it goes on where it was. */
    static void watch(String prefix, BiConsumer<String, String> changed) throws InterruptedException {
        String event = "", position = "";
        while (true) {
            try {
                var lines = call("GET", "/kv/" + prefix + "/_changes?values=true", "", BodyHandlers.ofLines(),
                        "Accept", "text/event-stream", "Last-Event-ID", position).body();
                String cursor = position, data = "";
                for (String line : (Iterable<String>) lines::iterator) {
                    String[] field = line.split(": ", 2);
                    switch (field[0]) {
                        case "event" -> event = field[1];
                        case "id" -> cursor = field[1];
                        case "data" -> data += field[1];
                        case "" -> { // The event is complete.
                            if (!data.isEmpty()) {
                                changed.accept(event, data);
                            }
                            position = cursor;
                            data = "";
                        }
                        default -> { }
                    }
                }
            } catch (IOException | UncheckedIOException error) {
                System.out.println("connecting again: " + error.getMessage());
            }
            Thread.sleep(1000);
        }
    }

    public static void main(String[] arguments) throws Exception {
        var written = call("PUT", "/kv/home/lamp", "{\"on\": true}", BodyHandlers.discarding());
        // With the session of the write, any node returns what was written.
        String session = written.headers().firstValue("Kvs-Session").orElseThrow();
        var read = call("GET", "/kv/home/lamp?raw", "", BodyHandlers.ofString(), "Kvs-Session", session);
        System.out.println(read.body());
        watch("home", (event, data) -> System.out.println(event + " " + data));
    }
}
