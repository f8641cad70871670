package dev.kalzu.kvs;

import com.fasterxml.jackson.databind.JavaType;
import java.util.Collections;
import java.util.Map;
import java.util.function.Function;

/**
 * A type that documents are converted to.
 *
 * @param finish turns what Jackson has made into the value
 */
record Target<T>(JavaType type, Function<Object, T> finish) {
    // Class.cast would refuse the boxed value of a primitive class.
    @SuppressWarnings("unchecked")
    static <T> Target<T> of(Class<T> type) {
        return new Target<>(Types.MAPPER.constructType(type), value -> (T) value);
    }

    @SuppressWarnings("unchecked")
    static Target<Map<String, Object>> document() {
        JavaType type = Types.MAPPER.getTypeFactory().constructMapType(Map.class, String.class, Object.class);
        return new Target<>(type, value -> Collections.unmodifiableMap((Map<String, Object>) value));
    }
}
