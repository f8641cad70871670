package dev.kalzu.kvs.manual;

import dev.kalzu.kvs.Bound;
import dev.kalzu.kvs.FakeStore;
import dev.kalzu.kvs.ForbiddenException;
import dev.kalzu.kvs.InvalidConfigException;
import dev.kalzu.kvs.Kvs;
import dev.kalzu.kvs.Source;
import dev.kalzu.kvs.UnauthenticatedException;
import dev.kalzu.kvs.UnavailableException;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;

/**
 * Uses the names that the manual shows only in tables or prose, so that they keep compiling. Nothing runs this.
 * A released name leaves this file only with an upgrade step in the changelog, which scripts/manual-names checks.
 */
final class ManualNames {
    record Settings(String host) {}

    static final List<Class<?>> ERRORS = List.of(
            InvalidConfigException.class, UnauthenticatedException.class, ForbiddenException.class, UnavailableException.class);

    private ManualNames() {}

    static List<Source> connect(Path path) {
        Kvs kvs = Kvs.builder().servers("https://db1", "https://db2").tokenFile(path).timeout(Duration.ofSeconds(10)).build();
        FakeStore store = new FakeStore(Map.of("shop/host", "db1"));
        store.put("shop/host", "db2");
        store.update(Map.of("shop/host", "db3"));
        return List.of(kvs, store);
    }

    static List<?> bind(Kvs kvs, Path path) {
        Bound<Settings> config = kvs.bind("shop", Settings.class)
                .onChange(settings -> IO.println(settings.host()))
                .cacheFile(path)
                .defaults(Map.of("host", "localhost"))
                .validator(settings -> IO.println(settings.host()))
                .start();
        config.refuse(config.get());
        var live = kvs.live("shop").start();
        live.refuse(live.snapshot());
        return List.of(config.age(), config.error(), live.get("host", String.class));
    }
}
