package dev.kalzu.kvs;

import com.fasterxml.jackson.annotation.JsonAutoDetect;
import com.fasterxml.jackson.annotation.PropertyAccessor;
import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.databind.BeanDescription;
import com.fasterxml.jackson.databind.DeserializationConfig;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.MapperFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializerProvider;
import com.fasterxml.jackson.databind.introspect.BeanPropertyDefinition;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.module.SimpleDeserializers;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.databind.ser.std.ToStringSerializer;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.OffsetDateTime;
import java.time.ZoneId;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Function;

/** How Jackson is set up to make values. Its modules for times and {@code Optional} would be further dependencies. */
final class Types {
    private static final Map<Class<?>, Function<String, Object>> PARSERS = Map.of(
            Duration.class, Durations::parse,
            Instant.class, Instant::parse,
            LocalDate.class, LocalDate::parse,
            LocalDateTime.class, LocalDateTime::parse,
            OffsetDateTime.class, OffsetDateTime::parse,
            ZoneId.class, ZoneId::of);

    static final ObjectMapper MAPPER = JsonMapper.builder(Json.FACTORY.copy())
            .addModule(module())
            .visibility(PropertyAccessor.FIELD, JsonAutoDetect.Visibility.ANY)
            .enable(MapperFeature.ACCEPT_CASE_INSENSITIVE_ENUMS)
            .enable(DeserializationFeature.FAIL_ON_NUMBERS_FOR_ENUMS)
            .disable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES, DeserializationFeature.ACCEPT_FLOAT_AS_INT)
            .build();

    private Types() {}

    /** Returns the plain JSON value that a write of an object to a key would store. */
    static Object toPlain(String key, Object value) {
        try {
            return Json.parse(MAPPER.writeValueAsBytes(value));
        } catch (IOException | Json.Malformed e) {
            throw new IllegalArgumentException("the value of \"" + Place.withoutSecretNames(key) + "\" has no form in JSON", e);
        }
    }

    /** Returns the properties that a type declares. */
    static List<BeanPropertyDefinition> properties(JavaType type) {
        return MAPPER.getDeserializationConfig().introspect(type).findProperties();
    }

    static boolean isNumber(JavaType type) {
        return type.isTypeOrSubTypeOf(Number.class) || (type.isPrimitive() && !isBoolean(type) && !type.hasRawClass(char.class));
    }

    static boolean isBoolean(JavaType type) {
        return type.hasRawClass(boolean.class) || type.hasRawClass(Boolean.class);
    }

    /** Returns whether the type is a record or class of the application. */
    static boolean isBean(JavaType type) {
        return !type.isContainerType() && !type.isEnumType() && !type.isPrimitive() && !type.getRawClass().getName().startsWith("java.");
    }

    /** Returns whether null is meant to be a value of the type. A null string or list is merely missing. */
    static boolean isOptional(JavaType type) {
        return type.isJavaLangObject() || type.hasRawClass(Optional.class) || (!type.isPrimitive() && (isNumber(type) || isBoolean(type)));
    }

    static String describe(JavaType type) {
        if (type.hasRawClass(Duration.class)) {
            return "a duration such as \"30s\"";
        }
        if (type.isEnumType()) {
            return "one of " + Arrays.toString(type.getRawClass().getEnumConstants());
        }
        String name = type.getRawClass().getSimpleName();
        return isBoolean(type) ? "true or false"
                : isNumber(type) ? "a number that fits " + name
                : type.hasRawClass(String.class) ? "a string"
                : type.isMapLikeType() || type.isRecordType() ? "an object"
                : type.isContainerType() ? "an array"
                : "a valid " + name;
    }

    private static SimpleModule module() {
        var module = new SimpleModule();
        PARSERS.keySet().forEach(type -> module.addSerializer(type, ToStringSerializer.instance));
        module.addSerializer(Optional.class, new JsonSerializer<Object>() {
            @Override
            public void serialize(Object value, JsonGenerator generator, SerializerProvider provider) throws IOException {
                provider.defaultSerializeValue(((Optional<?>) value).orElse(null), generator);
            }
        });
        module.setDeserializers(new Readers());
        return module;
    }

    private static final class Readers extends SimpleDeserializers {
        private static final long serialVersionUID = 1;

        @Override
        public JsonDeserializer<?> findBeanDeserializer(JavaType type, DeserializationConfig config, BeanDescription description) {
            if (type.hasRawClass(Optional.class)) {
                return new OptionalReader(type.containedTypeOrUnknown(0));
            }
            return PARSERS.containsKey(type.getRawClass()) ? new TextReader(type.getRawClass()) : null;
        }
    }

    private static final class OptionalReader extends JsonDeserializer<Optional<?>> {
        private final JavaType content;

        OptionalReader(JavaType content) {
            this.content = content;
        }

        @Override
        public Optional<?> deserialize(JsonParser parser, DeserializationContext context) throws IOException {
            return Optional.ofNullable(context.readValue(parser, content));
        }

        @Override
        public Optional<?> getNullValue(DeserializationContext context) {
            return Optional.empty();
        }
    }

    private static final class TextReader extends JsonDeserializer<Object> {
        private final Class<?> type;

        TextReader(Class<?> type) {
            this.type = type;
        }

        @Override
        public Object deserialize(JsonParser parser, DeserializationContext context) throws IOException {
            try {
                return PARSERS.get(type).apply(parser.getText().strip());
            } catch (RuntimeException e) {
                return context.reportInputMismatch(type, "invalid text");
            }
        }
    }
}
