package dev.kalzu.kvs;

/** The credentials are missing or invalid. */
public final class UnauthenticatedException extends KvsException {
    private static final long serialVersionUID = 1;

    UnauthenticatedException(String message, String code) {
        super(message, code);
    }
}
