package dev.kalzu.kvs;

import java.time.Instant;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;

/** A key with one version of its value, which is either JSON or bytes with a content type. It is immutable. */
public final class Entry {
    /** Stands for a missing entry, and in a map of changes for a deletion. */
    static final Entry NONE = new Entry("", "", 0, 0, null, null);

    private static final String JSON_TYPE = "application/json";
    private static final String BYTES_TYPE = "application/octet-stream";

    private final String key;
    private final String uuid;
    // Both times are in Unix milliseconds, and zero if there is none.
    private final long timestamp;
    private final long expires;
    // The content is a byte[] if there is a content type, and otherwise a plain JSON value.
    private final String contentType;
    private final Object content;

    private Entry(String key, String uuid, long timestamp, long expires, String contentType, Object content) {
        this.key = key;
        this.uuid = uuid;
        this.timestamp = timestamp;
        this.expires = expires;
        this.contentType = contentType;
        this.content = content;
    }

    /** Returns the entry that a write of the value leads to, without a version. */
    static Entry of(String key, Object value) {
        return value instanceof byte[] bytes
                ? new Entry(key, "", 0, 0, BYTES_TYPE, bytes.clone())
                : new Entry(key, "", 0, 0, null, Types.toPlain(key, value));
    }

    static Map<String, Entry> defaults(String prefix, Map<String, ?> values) {
        var entries = new HashMap<String, Entry>();
        values.forEach((name, value) -> {
            if (List.of(name.split("/", -1)).contains("")) {
                throw new IllegalArgumentException("the default \"" + name + "\" needs a name such as \"db/host\"");
            }
            entries.put(name, of(Keys.keyBelow(prefix, name), value));
        });
        return entries;
    }

    /** Reads the form of events and cache files. */
    static Entry fromJson(Json.Members json) throws Json.Malformed {
        String type = null;
        Object content = json.get("data");
        if (!json.has("data") && (json.get("data_base64") != null || json.get("content_type") != null)) {
            type = json.get("content_type") == null ? BYTES_TYPE : json.string("content_type");
            byte[] bytes = json.base64("data_base64");
            content = bytes;
            // JSON with a carriage return arrives as bytes.
            if (JSON_TYPE.equals(type) && Json.isValid(bytes)) {
                type = null;
                content = Json.parse(bytes);
            }
        }
        return new Entry(json.string("key"), json.string("uuid"), json.integer("timestamp"), json.integer("expires"), type, content);
    }

    Map<String, Object> toJson() {
        var json = new LinkedHashMap<String, Object>();
        json.put("key", key);
        json.put("uuid", uuid);
        json.put("timestamp", timestamp);
        if (expires != 0) {
            json.put("expires", expires);
        }
        if (contentType != null) {
            json.put("content_type", contentType);
        }
        json.put(contentType == null ? "data" : "data_base64", content);
        return json;
    }

    /**
     * Returns the whole key.
     *
     * @return a key such as {@code shop/db/host}
     */
    public String key() {
        return key;
    }

    /**
     * Returns the identifier of this version.
     *
     * @return the UUID, or nothing for a default
     */
    public Optional<String> uuid() {
        return uuid.isEmpty() ? Optional.empty() : Optional.of(uuid);
    }

    /**
     * Returns when the value expires.
     *
     * @return the time, or nothing if it never does
     */
    public Optional<Instant> expiresAt() {
        return expires == 0 ? Optional.empty() : Optional.of(Instant.ofEpochMilli(expires));
    }

    /**
     * Returns the content type of a value that is stored as bytes.
     *
     * @return the type, or nothing for JSON
     */
    public Optional<String> contentType() {
        return Optional.ofNullable(contentType);
    }

    /**
     * Returns the stored bytes, or the JSON in UTF-8.
     *
     * @return a new array
     */
    public byte[] bytes() {
        return content instanceof byte[] bytes ? bytes.clone() : Json.write(content);
    }

    /**
     * Returns the plain value. JSON becomes an unmodifiable {@code Map} or {@code List}, a {@code String}, a {@code Boolean}, null, or a
     * {@code Number} whose {@code toString()} has the stored digits. Bytes in UTF-8 without a NUL are text, and become a {@code String}.
     * Other bytes become a {@code byte[]}.
     *
     * @return the value without a type
     */
    public Object value() {
        return node(key).plain();
    }

    /**
     * Converts the value by the rules of {@link Bound}.
     *
     * @param <T> the type of the value
     * @param type the class of the value
     * @return a new value, or null for a stored null
     * @throws InvalidConfigException if the value does not fit the type
     */
    public <T> T as(Class<T> type) {
        return new Conversion(node(key), key).to(Target.of(type));
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Entry entry && key.equals(entry.key) && uuid.equals(entry.uuid)
                && Objects.deepEquals(content, entry.content);
    }

    @Override
    public int hashCode() {
        return Objects.hash(key, uuid);
    }

    /** Returns the key and the version, but not the value, which may be a secret. */
    @Override
    public String toString() {
        return Place.withoutSecretNames(key) + "@" + uuid().orElse("default");
    }

    boolean exists() {
        return !key.isEmpty();
    }

    long timestamp() {
        return timestamp;
    }

    boolean hasExpired(long now) {
        return expires != 0 && expires <= now;
    }

    boolean isSameVersion(Entry other) {
        return key.equals(other.key) && uuid.equals(other.uuid);
    }

    Entry withVersion(String newUuid, long newTimestamp) {
        return new Entry(key, newUuid, newTimestamp, expires, contentType, content);
    }

    /** The origin is the key, or empty for a default. */
    Node node(String origin) {
        return Node.of(origin, content);
    }
}
