package dev.kalzu.kvs.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.groupingBy;

import dev.kalzu.kvs.Bound;
import dev.kalzu.kvs.InvalidConfigException;
import dev.kalzu.kvs.Source;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import org.apache.commons.logging.Log;
import org.apache.commons.logging.LogFactory;
import org.springframework.boot.env.OriginTrackedMapPropertySource;
import org.springframework.core.env.EnumerablePropertySource;
import org.springframework.core.env.PropertySources;
import org.springframework.util.DigestUtils;

/**
 * The subscriber of one prefix, and its property source.
 *
 * <p>Boot sets up logging and evaluates conditions before the types are known, and so before the content can be validated. A file beside the
 * cache file therefore has the hash of the last refused content. A start that meets that content again shows the cached values from its beginning.
 */
final class Location extends EnumerablePropertySource<Source> {
    static final Log LOG = LogFactory.getLog("dev.kalzu.kvs");

    final String prefix;
    final Bound<Map<String, Object>> bound;
    // This is null without a cache file.
    private final Path refusalFile;
    // What the environment returns. It lags behind the accepted properties while the application starts.
    private volatile Map<String, Object> shown;
    private volatile Map<String, Object> accepted;
    // The properties that a listener has failed on, or null.
    private volatile Map<String, Object> unusable;
    private final boolean startsWithFallback;

    Location(KvsResource resource, Runnable onChange) {
        super(resource.toString(), resource.source.get());
        prefix = resource.prefix;
        Bound.Builder<Map<String, Object>> builder = source.bind(prefix).deferValidation().onChange(document -> onChange.run());
        if (resource.isOptional) {
            builder.defaults(Map.of());
        } else {
            builder.validator(Location::requireKeys);
        }
        bound = (resource.cacheFile == null ? builder : builder.cacheFile(resource.cacheFile)).start();
        refusalFile = resource.cacheFile == null ? null : Path.of(resource.cacheFile + ".refused");
        accepted = Names.flatten(bound.get());
        startsWithFallback = wasRefused(accepted);
        if (startsWithFallback) {
            assumeFallback();
        }
        shown = accepted;
    }

    @Override
    public String[] getPropertyNames() {
        return shown.keySet().toArray(String[]::new);
    }

    @Override
    public Object getProperty(String property) {
        return shown.get(property);
    }

    Map<String, Object> accepted() {
        return accepted;
    }

    void accept(Map<String, Object> properties) {
        accepted = properties;
    }

    void assumeFallback() {
        bound.fallback().map(Names::flatten).ifPresent(this::accept);
    }

    /** Returns the names whose accepted values the environment does not have yet. */
    Set<String> pendingNames() {
        var names = new TreeSet<>(shown.keySet());
        names.addAll(accepted.keySet());
        names.removeIf(property -> Objects.deepEquals(shown.get(property), accepted.get(property)));
        return names;
    }

    void show() {
        shown = accepted;
    }

    void setUnusable(Map<String, Object> properties) {
        unusable = properties;
    }

    /** The subscriber may get these properties only after the listener has failed, or have newer ones by then. */
    void refuseIfUnusable() {
        Map<String, Object> properties = unusable;
        Map<String, Object> document = bound.get();
        if (properties != null && hash(properties).equals(hash(Names.flatten(document)))) {
            bound.refuse(document);
        }
    }

    void logStart() {
        // The library has logged this before Boot set up logging, which discards such lines.
        bound.error().filter(error -> !(error instanceof InvalidConfigException))
                .ifPresent(error -> LOG.warn(name + " is not current at the start, and will catch up: " + error.getMessage()));
        if (startsWithFallback && bound.error().orElse(null) instanceof InvalidConfigException) {
            LOG.warn(name + " is still refused, so Spring has evaluated conditions with the cached values; if the change switches off the bean"
                    + " that refuses it, delete " + refusalFile + " and restart");
        }
        if (!pendingNames().isEmpty()) {
            LOG.warn("Spring has evaluated conditions and set up logging with other values of " + name + " than those that the application"
                    + " starts with; restart it if that matters");
        }
    }

    /** Warns of those among some properties that a local file overrides, since Boot also loads files that nobody has named. */
    void logOverridden(Set<String> names, PropertySources sources) {
        Map<String, List<String>> stored = accepted.keySet().stream().collect(groupingBy(Names::unit));
        var units = new TreeSet<>(names.stream().map(Names::unit).filter(stored::containsKey).toList());
        sources.stream().takeWhile(other -> !other.getName().equals(name)).filter(OriginTrackedMapPropertySource.class::isInstance).forEach(file ->
                Arrays.stream(((OriginTrackedMapPropertySource) file).getPropertyNames()).collect(groupingBy(Names::unit)).forEach((unit, local) -> {
                    if (units.remove(unit) && !local.stream().map(each -> String.valueOf(file.getProperty(each))).toList()
                            .equals(stored.get(unit).stream().map(accepted::get).toList())) {
                        LOG.warn("the property \"" + Names.path(stored.get(unit).get(0)).replace('/', '.') + "\" of " + name
                                + " has no effect, since a local file has another value: " + file.getName());
                    }
                }));
    }

    void noteRefusal(Map<String, Object> properties) {
        try {
            if (refusalFile != null && Files.isDirectory(refusalFile.toAbsolutePath().getParent())) {
                // Only its owner can read a temporary file. The hash would let others guess a password.
                Path temporary = Files.createTempFile(refusalFile.toAbsolutePath().getParent(), refusalFile.getFileName().toString(), null);
                Files.move(Files.writeString(temporary, hash(properties)), refusalFile, StandardCopyOption.ATOMIC_MOVE);
            }
        } catch (IOException e) {
            LOG.warn("cannot write " + refusalFile + ": " + e);
        }
    }

    private boolean wasRefused(Map<String, Object> properties) {
        try {
            return refusalFile != null && Files.readString(refusalFile).equals(hash(properties));
        } catch (IOException e) {
            return false;
        }
    }

    private static String hash(Map<String, Object> properties) {
        var sorted = new TreeMap<>(properties);
        return DigestUtils.md5DigestAsHex((sorted.keySet() + Arrays.deepToString(sorted.values().toArray())).getBytes(UTF_8));
    }

    private static void requireKeys(Map<String, Object> document) {
        if (document.isEmpty()) {
            throw new InvalidConfigException("", "the prefix has no keys that this user may read; deploy some, or import it with optional:kvs:");
        }
    }
}
