package dev.kalzu.kvs;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.math.BigInteger;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Proxy;
import java.net.ProxySelector;
import java.net.URI;
import java.net.URISyntaxException;
import java.net.URLDecoder;
import java.net.UnknownHostException;
import java.util.Arrays;
import java.util.Base64;
import java.util.Locale;
import java.util.Optional;
import java.util.function.UnaryOperator;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** Chooses the proxy for a server by the rules that all libraries share. It looks up no name. */
final class Proxies {
    private static final Pattern HOST_AND_PORT = Pattern.compile("(\\[.*]|[^:]*):(\\d*)");
    private static final Pattern IPV4 = Pattern.compile("((25[0-5]|(2[0-4]|1\\d|[1-9])?\\d)(\\.(?!$)|$)){4}");
    private static final Pattern IPV6 = Pattern.compile("[0-9a-f.]*:[0-9a-f:.]*");

    /** The credentials are {@code user:password} with percent-encoding, or null. */
    record Server(String host, int port, String credentials) {
        Optional<String> authorization() {
            return Optional.ofNullable(credentials)
                    .map(text -> URLDecoder.decode((text.contains(":") ? text : text + ":").replace("+", "%2B"), UTF_8))
                    .map(text -> "Basic " + Base64.getEncoder().encodeToString(text.getBytes(UTF_8)));
        }

        /** Omits the credentials. */
        @Override
        public String toString() {
            return "http://" + host + ":" + port;
        }
    }

    private final UnaryOperator<String> environment;

    Proxies(UnaryOperator<String> environment) {
        this.environment = environment;
    }

    /** Fails if the server would be reached through an invalid proxy, which must not be bypassed. */
    Optional<Server> choose(URI server) throws Failure {
        if (isExempt(server)) {
            return Optional.empty();
        }
        String variable = spelling(server.getScheme() + "_proxy");
        String text = environment.apply(variable).strip();
        if (text.isEmpty()) {
            return ofJvm(server);
        }
        String advice = " is not an address such as http://proxy:3128; percent-encode special characters in its password";
        return Optional.of(parse(text).orElseThrow(() -> new Failure(Failure.Kind.OUTAGE, variable + advice)));
    }

    private static Optional<Server> parse(String text) {
        try {
            var uri = new URI(text.contains("://") ? text : "http://" + text);
            // An "@" after the host shows that a character of the password has ended the address early.
            boolean isTorn = (uri.getRawPath() + uri.getRawQuery() + uri.getRawFragment()).contains("@");
            boolean isValid = "http".equalsIgnoreCase(uri.getScheme()) && uri.getHost() != null && uri.getPort() <= Addresses.MAX_PORT
                    && !isTorn;
            return isValid ? Optional.of(new Server(uri.getHost(), Addresses.port(uri), uri.getRawUserInfo())) : Optional.empty();
        } catch (URISyntaxException e) {
            return Optional.empty();
        }
    }

    private static Optional<Server> ofJvm(URI server) {
        return Stream.ofNullable(ProxySelector.getDefault())
                .flatMap(selector -> selector.select(server).stream().limit(1))
                .filter(proxy -> proxy.type() == Proxy.Type.HTTP)
                .map(proxy -> (InetSocketAddress) proxy.address())
                .map(address -> new Server(address.getHostString(), address.getPort(), null))
                .findFirst();
    }

    private String spelling(String lowerCase) {
        String upperCase = lowerCase.toUpperCase(Locale.ROOT);
        return environment.apply(upperCase).isEmpty() ? lowerCase : upperCase;
    }

    static boolean isLoopback(URI server) {
        String host = server.getHost().toLowerCase(Locale.ROOT);
        return "localhost".equals(host) || address(host).filter(InetAddress::isLoopbackAddress).isPresent();
    }

    private boolean isExempt(URI server) {
        if (isLoopback(server)) {
            return true;
        }
        String host = server.getHost().toLowerCase(Locale.ROOT);
        String entries = environment.apply(spelling("no_proxy")).toLowerCase(Locale.ROOT);
        return Arrays.stream(entries.split(",")).anyMatch(entry -> exempts(entry.strip(), host, Addresses.port(server)));
    }

    private static boolean exempts(String entry, String host, int port) {
        Matcher parts = HOST_AND_PORT.matcher(entry);
        String pattern = parts.matches() && (parts.group(2).isEmpty() || parts.group(2).equals(String.valueOf(port)))
                ? parts.group(1)
                : entry;
        Optional<InetAddress> address = address(host);
        if ("*".equals(entry) || address.isPresent()) {
            return "*".equals(entry) || isInNetwork(address.get().getAddress(), pattern);
        }
        String domain = pattern.replaceFirst("^\\*?\\.", "");
        return !domain.isEmpty() && (host.equals(pattern) || host.endsWith("." + domain));
    }

    /** The network is an address, with or without the length of a prefix. */
    private static boolean isInNetwork(byte[] address, String network) {
        String[] parts = network.split("/", 2);
        byte[] base = address(parts[0]).map(InetAddress::getAddress).orElse(new byte[0]);
        int bits = address.length * Byte.SIZE;
        int length = parts.length == 1 ? bits : parts[1].matches("\\d{1,3}") ? Integer.parseInt(parts[1]) : Integer.MAX_VALUE;
        return base.length == address.length && length <= bits
                && new BigInteger(1, base).xor(new BigInteger(1, address)).bitLength() <= bits - length;
    }

    private static Optional<InetAddress> address(String host) {
        String bare = host.startsWith("[") && host.endsWith("]") ? host.substring(1, host.length() - 1) : host;
        try {
            // In brackets, an invalid address is refused instead of being looked up.
            return IPV4.matcher(bare).matches() ? Optional.of(InetAddress.getByName(bare))
                    : IPV6.matcher(bare).matches() ? Optional.of(InetAddress.getByName("[" + bare + "]"))
                    : Optional.empty();
        } catch (UnknownHostException e) {
            return Optional.empty();
        }
    }
}
