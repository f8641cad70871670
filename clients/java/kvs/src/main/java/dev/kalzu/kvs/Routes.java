package dev.kalzu.kvs;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Proxy;
import java.net.ProxySelector;
import java.net.Socket;
import java.net.SocketAddress;
import java.net.URI;
import java.net.UnknownHostException;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;

/** Decides before each request how its server is reached, and hands that decision to the HTTP client. */
final class Routes extends ProxySelector {
    // How long an address has before the next one is tried.
    private static final int PROBE_MILLIS = 500;

    private final Proxies proxies;
    // The decisions, by scheme and authority.
    private final Map<String, Proxy> decided = new ConcurrentHashMap<>();

    Routes(Proxies proxies) {
        this.proxies = proxies;
    }

    /** Returns the proxy for a server. It also looks up the name, so that the JVM knows that before the time of the request runs. */
    Optional<Proxies.Server> prepare(URI server) throws Failure {
        Optional<Proxies.Server> proxy = proxies.choose(server);
        String host = proxy.map(Proxies.Server::host).orElse(server.getHost());
        try {
            InetAddress[] addresses = InetAddress.getAllByName(host);
            decided.put(name(server), proxy.map(named -> through(addresses[0], named.port())).orElseGet(() -> direct(server, addresses)));
            return proxy;
        } catch (UnknownHostException e) {
            String through = proxy.map(named -> " through the proxy " + named).orElse("");
            throw new Failure(Failure.Kind.OUTAGE, "no response from " + server + through + ": the name " + host + " is unknown");
        }
    }

    @Override
    public List<Proxy> select(URI uri) {
        return List.of(decided.get(name(uri)));
    }

    @Override
    public void connectFailed(URI uri, SocketAddress address, IOException cause) {
        // The request fails with the same cause.
    }

    /**
     * The client connects only to the first address of a name. It reaches another one as if that were a proxy, since every server accepts
     * such requests. That does not work with TLS, for which it would ask for a tunnel.
     */
    private static Proxy direct(URI server, InetAddress[] addresses) {
        int port = Addresses.port(server);
        for (int index = 0; index < addresses.length && addresses.length > 1 && "http".equals(server.getScheme()); index++) {
            if (accepts(addresses[index], port)) {
                return index == 0 ? Proxy.NO_PROXY : through(addresses[index], port);
            }
        }
        return Proxy.NO_PROXY;
    }

    private static boolean accepts(InetAddress address, int port) {
        try (var socket = new Socket(Proxy.NO_PROXY)) {
            socket.connect(new InetSocketAddress(address, port), PROBE_MILLIS);
            return true;
        } catch (IOException e) {
            return false;
        }
    }

    private static Proxy through(InetAddress address, int port) {
        return new Proxy(Proxy.Type.HTTP, new InetSocketAddress(address, port));
    }

    private static String name(URI uri) {
        return uri.getScheme() + "://" + uri.getRawAuthority();
    }
}
