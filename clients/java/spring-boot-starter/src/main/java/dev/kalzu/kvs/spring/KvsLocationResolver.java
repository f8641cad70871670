package dev.kalzu.kvs.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import dev.kalzu.kvs.FakeStore;
import dev.kalzu.kvs.Kvs;
import dev.kalzu.kvs.Source;
import java.net.URLEncoder;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import org.springframework.boot.context.config.ConfigData;
import org.springframework.boot.context.config.ConfigDataLoader;
import org.springframework.boot.context.config.ConfigDataLoaderContext;
import org.springframework.boot.context.config.ConfigDataLocation;
import org.springframework.boot.context.config.ConfigDataLocationResolver;
import org.springframework.boot.context.config.ConfigDataLocationResolverContext;
import org.springframework.boot.context.config.Profiles;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.util.StringUtils;

/** Resolves and loads {@code kvs:PREFIX}. Each start has its own resolver. It avoids the bootstrap context, which Boot 4 has moved. */
final class KvsLocationResolver implements ConfigDataLocationResolver<KvsResource>, ConfigDataLoader<KvsResource> {
    private String firstPrefix;
    private FakeStore fakeStore;

    @Override
    public boolean isResolvable(ConfigDataLocationResolverContext context, ConfigDataLocation location) {
        return location.hasPrefix(KvsResource.SCHEME);
    }

    /** Waits for the second pass, in which the settings of the active profiles count. */
    @Override
    public List<KvsResource> resolve(ConfigDataLocationResolverContext context, ConfigDataLocation location) {
        return List.of();
    }

    @Override
    public List<KvsResource> resolveProfileSpecific(ConfigDataLocationResolverContext context, ConfigDataLocation location, Profiles profiles) {
        Binder binder = context.getBinder();
        String prefix = location.getNonPrefixedValue(KvsResource.SCHEME).replaceAll("^/|/$", "");
        if (prefix.isEmpty() || prefix.contains("${") || prefix.contains(";")) {
            throw new IllegalArgumentException("\"" + location + "\" must name one prefix, as in kvs:shop/main, and its placeholders need values");
        }
        firstPrefix = firstPrefix == null ? prefix : firstPrefix;
        String suffix = prefix.equals(firstPrefix) ? "" : "." + URLEncoder.encode(prefix, UTF_8);
        if (fakeStore == null) {
            fakeStore = binder.bind("kvs.fake", Bindable.mapOf(String.class, String.class)).map(FakeStore::new).orElse(null);
        }
        Path cacheFile = text(binder, "kvs.cache-file").filter(file -> fakeStore == null).map(file -> Path.of(file + suffix)).orElse(null);
        Imports imports = text(binder, Imports.PROPERTY).map(Imports.BY_ID::get).orElse(null);
        return List.of(new KvsResource(prefix, location.isOptional(), () -> source(binder), cacheFile, imports));
    }

    @Override
    public ConfigData load(ConfigDataLoaderContext context, KvsResource resource) {
        Location location;
        if (resource.imports != null) {
            location = resource.imports.open(resource);
        } else {
            // Without a SpringApplication, as in some tests, nothing would close the subscriber. The values are read only once.
            location = new Location(resource, () -> {});
            location.bound.close();
        }
        return new ConfigData(List.of(location), ConfigData.Option.IGNORE_IMPORTS, ConfigData.Option.IGNORE_PROFILES);
    }

    private Source source(Binder binder) {
        if (fakeStore != null) {
            return fakeStore;
        }
        Kvs.Builder builder = Kvs.builder();
        // It is not simply bound as a list, since Kubernetes may set variables such as KVS_SERVER_PORT.
        text(binder, "kvs.server")
                .or(() -> text(binder, "kvs.server[0]").map(first -> String.join(",", binder.bind("kvs.server", String[].class).get())))
                .ifPresent(builder::servers);
        // Spring also maps the variable to this property, but KVS_TOKEN takes precedence over the variable.
        text(binder, "kvs.token-file").filter(file -> !file.equals(System.getenv("KVS_TOKEN_FILE"))).map(Path::of).ifPresent(builder::tokenFile);
        text(binder, "kvs.ca").map(Path::of).ifPresent(builder::ca);
        return builder.build();
    }

    private static Optional<String> text(Binder binder, String name) {
        return Optional.ofNullable(binder.bind(name, String.class).orElse(null)).filter(StringUtils::hasText);
    }
}
