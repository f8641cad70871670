package dev.kalzu.kvs.spring;

import dev.kalzu.kvs.Source;
import java.nio.file.Path;
import java.util.function.Supplier;
import org.springframework.boot.context.config.ConfigDataResource;

/** A location such as {@code kvs:shop/main}, with its settings. */
final class KvsResource extends ConfigDataResource {
    static final String SCHEME = "kvs:";

    final String prefix;
    final boolean isOptional;
    final Supplier<Source> source;
    // Either may be null.
    final Path cacheFile;
    final Imports imports;

    KvsResource(String prefix, boolean isOptional, Supplier<Source> source, Path cacheFile, Imports imports) {
        super(isOptional);
        this.prefix = prefix;
        this.isOptional = isOptional;
        this.source = source;
        this.cacheFile = cacheFile;
        this.imports = imports;
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof KvsResource resource && prefix.equals(resource.prefix);
    }

    @Override
    public int hashCode() {
        return prefix.hashCode();
    }

    @Override
    public String toString() {
        return SCHEME + prefix;
    }
}
