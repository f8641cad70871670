package dev.kalzu.kvs;

import java.net.URI;
import java.net.URISyntaxException;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.regex.Pattern;

/** Parses the addresses of nodes into URIs without a final slash. Invalid ones cause a {@link KvsException}. */
final class Addresses {
    static final int MAX_PORT = 65_535;

    private static final Pattern LINE_BREAK = Pattern.compile(",?\\s*\\n\\s*");

    private Addresses() {}

    /** Parses addresses that are separated by commas. */
    static List<URI> parseList(String list) {
        // What precedes an "@" may be a password, and may have commas itself.
        if (list.contains("@")) {
            throw invalid("..." + list.substring(list.lastIndexOf('@')));
        }
        return Arrays.stream(list.split(",", -1)).map(server -> parse(server.strip())).toList();
    }

    /** Parses a file, in which line breaks also separate addresses. The message of a failure continues the name of the file. */
    static List<URI> parseFile(String text) {
        String list = LINE_BREAK.matcher(text).replaceAll(",");
        // The beginning of a half-written `https://db` would pass for the name of a host.
        if (Arrays.stream(list.split(",", -1)).map(String::strip)
                .anyMatch(server -> "http://".startsWith(server) || "https://".startsWith(server))) {
            throw new KvsException("has no complete address");
        }
        try {
            return parseList(list);
        } catch (KvsException e) {
            throw new KvsException("is invalid: " + e.getMessage());
        }
    }

    static URI withTls(URI server) {
        return URI.create("https:" + server.getRawSchemeSpecificPart());
    }

    /**
     * The servers of a valid list. Each gets TLS if the Secret has it so, which keeps the token from going out in clear. One without a
     * scheme also follows the Secret to plain HTTP.
     */
    static List<URI> resolve(String list, List<URI> ofSecret) {
        return Arrays.stream(list.split(",")).map(String::strip).map(text -> {
            URI server = parse(text);
            URI plain = URI.create("http:" + server.getRawSchemeSpecificPart());
            if (ofSecret.contains(withTls(server))) {
                return withTls(server);
            }
            return !text.contains("://") && ofSecret.contains(plain) ? plain : server;
        }).toList();
    }

    static int port(URI server) {
        return server.getPort() >= 0 ? server.getPort() : "https".equals(server.getScheme()) ? 443 : 80;
    }

    private static URI parse(String server) {
        boolean hasScheme = server.contains("://");
        try {
            var uri = new URI(hasScheme ? server : "http://" + server);
            String scheme = String.valueOf(uri.getScheme()).toLowerCase(Locale.ROOT);
            boolean isPlain = uri.getRawQuery() == null && uri.getRawFragment() == null && !server.startsWith("unix:");
            if (!Set.of("http", "https").contains(scheme) || uri.getHost() == null || uri.getPort() > MAX_PORT || !isPlain) {
                throw invalid(server);
            }
            String port = uri.getPort() >= 0 ? ":" + uri.getPort() : hasScheme ? "" : ":8080";
            var base = new URI(scheme + "://" + uri.getHost() + port + uri.getRawPath().replaceFirst("/+$", ""));
            // A node can refuse plain HTTP only after the token has crossed the network.
            return hasScheme || Proxies.isLoopback(base) ? base : withTls(base);
        } catch (URISyntaxException e) {
            throw invalid(server);
        }
    }

    private static KvsException invalid(String server) {
        return new KvsException("\"" + server + "\" is not an address such as db1:8080 or https://db1");
    }
}
