package dev.kalzu.kvs;

import static java.util.Objects.requireNonNull;

import java.util.Optional;

/** The content does not fit its type, or a validator refuses it. It has no cause, since that could quote a value. */
public final class InvalidConfigException extends KvsException {
    private static final long serialVersionUID = 1;

    /** The member below the bound key that the application has named. */
    private final String name;
    /** What is wrong, without the place. */
    private final String reason;
    /** The member as a whole key, or null if the application has made this exception. */
    private final String path;

    /**
     * Creates the exception with which a {@linkplain Bound.Builder#validator validator} refuses a value.
     *
     * @param name the member at fault below the bound key, such as {@code db/port}, or the empty string for the whole value
     * @param reason what is wrong, such as {@code must be positive}
     */
    public InvalidConfigException(String name, String reason) {
        this(name.isEmpty() ? reason : name + ": " + reason, name, requireNonNull(reason), null);
    }

    private InvalidConfigException(String message, String name, String reason, String path) {
        super(message);
        this.name = name;
        this.reason = reason;
        this.path = path;
    }

    static InvalidConfigException at(String path, String description) {
        return new InvalidConfigException("the configuration is invalid: " + description, "", description, path);
    }

    /**
     * Returns the member at fault as roll calls report it. Below a segment {@code secrets}, an asterisk stands for each name that the type
     * does not declare.
     *
     * @return a path such as {@code shop/main/db/port}, or nothing if the application has made this exception
     */
    public Optional<String> path() {
        return Optional.ofNullable(path);
    }

    String name() {
        return name;
    }

    String reason() {
        return reason;
    }
}
