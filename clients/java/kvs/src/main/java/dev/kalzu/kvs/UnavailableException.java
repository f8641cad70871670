package dev.kalzu.kvs;

/** No node delivers current content at the moment. A running subscriber keeps trying. */
public final class UnavailableException extends KvsException {
    private static final long serialVersionUID = 1;

    UnavailableException(String message, String code) {
        super(message, code);
    }
}
