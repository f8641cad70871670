package dev.kalzu.kvs;

import java.util.Map;

/** A {@link Kvs} or a {@link FakeStore}. Code that takes a source can be tested without a node. */
public interface Source {
    /**
     * Prepares a value that is made from a key and all keys below it. {@link Bound} describes the conversion.
     *
     * @param <T> the type of the value
     * @param key a key such as {@code shop/main}
     * @param type a record, a class with a constructor without parameters, or {@code Object} for any plain value
     * @return a builder, whose {@code start()} loads the value
     * @throws IllegalArgumentException if the key is malformed
     */
    <T> Bound.Builder<T> bind(String key, Class<T> type);

    /**
     * Prepares a document that is made from a key and all keys below it. Its members are {@linkplain Entry#value() plain values}, and it is
     * empty if there are no keys.
     *
     * @param key a key such as {@code shop/main}
     * @return a builder, whose {@code start()} loads the document
     * @throws IllegalArgumentException if the key is malformed
     */
    Bound.Builder<Map<String, Object>> bind(String key);

    /**
     * Prepares a copy of the values below a prefix.
     *
     * @param prefix a key such as {@code shop/flags}, or the empty string for all keys
     * @return a builder, whose {@code start()} loads the copy
     * @throws IllegalArgumentException if the prefix is malformed
     */
    LiveCopy.Builder live(String prefix);
}
