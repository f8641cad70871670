package dev.kalzu.kvs;

import java.util.HashMap;
import java.util.Map;
import java.util.function.Consumer;

/**
 * Turns the entries at and below a key into a valid value.
 *
 * @param defaults the entries that lie beneath the stored ones, or null
 */
record Converter<T>(String key, Target<T> target, Map<String, Entry> defaults) {
    /** A valid value, with what tells it from other values. */
    record Result<T>(T value, String fingerprint, Conversion conversion) {
        boolean isLike(Result<T> other) {
            return fingerprint.equals(other.fingerprint) || value.equals(other.value);
        }
    }

    /** Calls code of the application, which may take any time. It throws only {@link InvalidConfigException}. */
    Result<T> convert(Map<String, Entry> entries, Consumer<? super T> validator) {
        var conversion = new Conversion(document(entries), key);
        try {
            T value = conversion.to(target);
            if (value == null) {
                throw new InvalidConfigException("", "expected a value other than null");
            }
            validate(value, validator, conversion);
            return new Result<>(value, conversion.fingerprint(), conversion);
        } catch (RuntimeException | Error e) {
            throw e instanceof InvalidConfigException invalid && invalid.path().isPresent() ? invalid : conversion.refusal(e);
        }
    }

    private void validate(T value, Consumer<? super T> validator, Conversion conversion) {
        try {
            validator.accept(value);
        } catch (Exception e) {
            // Other languages of the JVM throw checked exceptions without declaring them.
            throw conversion.refusal(e);
        }
    }

    private Node document(Map<String, Entry> entries) {
        var stored = new HashMap<String, Node>();
        entries.forEach((name, entry) -> stored.put(name, entry.node(entry.key())));
        if (defaults == null || defaults.isEmpty()) {
            return Node.build(key, stored);
        }
        var beneath = new HashMap<String, Node>();
        defaults.forEach((name, entry) -> beneath.put(name, entry.node("")));
        Node lower = Node.build("", beneath);
        // Without keys, the document is an empty object, which would replace a default such as a number.
        return stored.isEmpty() && !lower.isObject() ? lower : Node.merge(lower, Node.build(key, stored));
    }
}
