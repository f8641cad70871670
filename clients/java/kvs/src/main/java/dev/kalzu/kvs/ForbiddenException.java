package dev.kalzu.kvs;

/** The credentials do not allow reading the prefix. */
public final class ForbiddenException extends KvsException {
    private static final long serialVersionUID = 1;

    ForbiddenException(String message, String code) {
        super(message, code);
    }
}
