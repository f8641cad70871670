package dev.kalzu.kvs.spring;

import dev.kalzu.kvs.InvalidConfigException;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.stream.Stream;
import org.springframework.beans.TypeMismatchException;
import org.springframework.boot.context.properties.bind.BindException;
import org.springframework.boot.context.properties.bind.UnboundConfigurationPropertiesException;
import org.springframework.boot.context.properties.bind.validation.BindValidationException;
import org.springframework.boot.context.properties.bind.validation.ValidationErrors;
import org.springframework.boot.context.properties.source.ConfigurationProperty;
import org.springframework.boot.origin.Origin;
import org.springframework.boot.origin.PropertySourceOrigin;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.core.convert.ConversionFailedException;
import org.springframework.validation.FieldError;
import org.springframework.validation.ObjectError;

/** Why a property cannot be bound. It has none of Spring's messages, since those quote values. */
record Fault(String property, String reason) {
    /** Returns nothing unless the failure is one of binding, or of the conversion of an imported value. */
    static Optional<Fault> behind(Throwable failure, Imports imports) {
        return cause(failure, BindException.class).map(Fault::of)
                .or(() -> cause(failure, TypeMismatchException.class)
                        .flatMap(cause -> imports.propertyWith(cause.getValue()).map(name -> unconvertible(name, cause.getRequiredType()))))
                .or(() -> cause(failure, ConversionFailedException.class)
                        .flatMap(cause -> imports.propertyWith(cause.getValue()).map(name -> unconvertible(name, cause.getTargetType().getType()))));
    }

    static Fault of(BindException failure) {
        return cause(failure, BindValidationException.class).map(cause -> violation(cause.getValidationErrors()))
                .or(() -> cause(failure, UnboundConfigurationPropertiesException.class).map(Fault::unknown))
                .orElseGet(() -> at(failure.getName().toString(), Origin.from(failure.getProperty()), reason(failure)));
    }

    static Fault unconvertible(String property, Class<?> type) {
        return new Fault(property, "cannot be converted" + (type == null ? "" : " to " + type.getSimpleName()));
    }

    static <T extends Throwable> Optional<T> cause(Throwable failure, Class<T> type) {
        return Stream.iterate(failure, Objects::nonNull, Throwable::getCause).limit(100).filter(type::isInstance).map(type::cast).findFirst();
    }

    /** Names the property as a document does, if that has it. */
    Optional<Fault> in(Map<String, Object> document) {
        return Names.find(document, property).map(name -> new Fault(name, reason));
    }

    InvalidConfigException toException() {
        return new InvalidConfigException(Names.path(property), reason);
    }

    /** Names the class and the place of an exception, whose message may quote any value. */
    static String origin(Throwable thrown) {
        var frames = Arrays.stream(thrown.getStackTrace()).filter(frame -> !frame.getClassName().startsWith("java."));
        return thrown.getClass().getSimpleName() + frames.findFirst().map(frame -> " at " + frame).orElse("");
    }

    private static String reason(BindException failure) {
        return cause(failure, ConversionFailedException.class).map(cause -> unconvertible("", cause.getTargetType().getType()).reason)
                .orElse("is refused with " + origin(NestedExceptionUtils.getMostSpecificCause(failure)));
    }

    private static Fault violation(ValidationErrors errors) {
        // The errors come in random order. Those of properties that are set come first, since a stand-in may have false others.
        Comparator<ObjectError> order = Comparator.comparing(each -> Origin.from(each) == null);
        ObjectError error = Collections.min(errors.getAllErrors(), order.thenComparing(each -> field(each) + each.getCode()));
        return at(errors.getName() + field(error), Origin.from(error), "violates the constraint " + error.getCode());
    }

    private static String field(ObjectError error) {
        return error instanceof FieldError named ? "." + named.getField() : "";
    }

    private static Fault unknown(UnboundConfigurationPropertiesException failure) {
        ConfigurationProperty property = failure.getUnboundProperties().iterator().next();
        return at(property.getName().toString(), property.getOrigin(), "is unknown");
    }

    /** Names a property of the store as the store does, and the source of any other. */
    private static Fault at(String property, Origin origin, String reason) {
        if (origin instanceof PropertySourceOrigin known && known.getPropertySource().getName().startsWith(KvsResource.SCHEME)) {
            return new Fault(known.getPropertyName(), reason);
        }
        return new Fault(property, origin == null ? reason : reason + "; it is set in " + origin);
    }
}
