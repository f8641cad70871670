// KVS with the classes of Java 25 or newer. Set KVS_SERVER, such as https://10.0.0.1:8080, KVS_TOKEN, and KVS_CA to a file
// with the output of `kvs ca`. For http://127.0.0.1:8080, omit KVS_CA.
// Run it with: java Client.java
import module java.net.http;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandler;
import java.net.http.HttpResponse.BodyHandlers;

final String SERVER = System.getenv("KVS_SERVER");
final HttpClient HTTP = HttpClient.newBuilder().sslContext(trusting(System.getenv("KVS_CA"))).build();
final String TOKEN = System.getenv("KVS_TOKEN");

SSLContext trusting(String file) {
    try {
        if (file == null) return SSLContext.getDefault();
        var store = KeyStore.getInstance("JKS");
        store.load(null, null);
        var pem = new ByteArrayInputStream(Files.readAllBytes(Path.of(file)));
        for (var ca : CertificateFactory.getInstance("X.509").generateCertificates(pem)) {
            store.setCertificateEntry("ca" + store.size(), ca);
        }
        var trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(store);
        var context = SSLContext.getInstance("TLS");
        context.init(null, trust.getTrustManagers(), null);
        return context;
    } catch (GeneralSecurityException | IOException error) {
        throw new IllegalArgumentException("cannot use the CA in " + file, error);
    }
}

<T> HttpResponse<T> call(String method, String path, String body, BodyHandler<T> as, String... headers)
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
void watch(String prefix, BiConsumer<String, String> changed) throws InterruptedException {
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
            IO.println("connecting again: " + error.getMessage());
        }
        Thread.sleep(1000);
    }
}

void main() throws Exception {
    var written = call("PUT", "/kv/home/lamp", "{\"on\": true}", BodyHandlers.discarding());
    // With the session of the write, any node returns what was written.
    String session = written.headers().firstValue("Kvs-Session").orElseThrow();
    var read = call("GET", "/kv/home/lamp?raw", "", BodyHandlers.ofString(), "Kvs-Session", session);
    IO.println(read.body());
    watch("home", (event, data) -> IO.println(event + " " + data));
}
