package dev.kalzu.kvs.driver;

import java.util.List;
import java.util.Map;
import java.util.Objects;

/** The type that the conformance suite binds. */
record Settings(
        String name,
        int port,
        double ratio,
        boolean debug,
        List<String> tags,
        Database db,
        Map<String, List<String>> routes,
        Map<String, Long> limits) {

    Settings {
        if (name == null || name.isEmpty()) {
            throw new IllegalArgumentException("name is required");
        }
        if (port < 1 || port > 65535) {
            throw new IllegalArgumentException("port must be from 1 to 65535");
        }
        tags = Objects.requireNonNullElse(tags, List.of());
        db = Objects.requireNonNullElse(db, new Database("", ""));
        routes = Objects.requireNonNullElse(routes, Map.of());
        limits = Objects.requireNonNullElse(limits, Map.of());
    }

    record Database(String user, String password) {
        Database {
            user = Objects.requireNonNullElse(user, "");
            password = Objects.requireNonNullElse(password, "");
        }
    }
}
