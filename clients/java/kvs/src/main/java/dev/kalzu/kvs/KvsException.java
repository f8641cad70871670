package dev.kalzu.kvs;

import java.util.Optional;

/** A failure of this library. Its message quotes no value and no credential. */
public class KvsException extends RuntimeException {
    private static final long serialVersionUID = 1;

    /** The code of a node's response, or the empty string. */
    private final String code;

    KvsException(String message) {
        this(message, "");
    }

    KvsException(String message, String code) {
        super(message);
        this.code = code;
    }

    /**
     * Returns the last part of the problem type with which a node has responded.
     *
     * @return a code such as {@code scope-missing}, or nothing if the failure is no response of a node
     */
    public Optional<String> code() {
        return code.isEmpty() ? Optional.empty() : Optional.of(code);
    }
}
