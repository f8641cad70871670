package dev.kalzu.kvs;

import java.util.Map;

/** Lets the driver of the conformance suite give each test its own variables, although a JVM cannot change its environment. */
public final class Builders {
    private Builders() {}

    public static Kvs.Builder withEnvironment(Map<String, String> variables) {
        return new Kvs.Builder(variables);
    }
}
