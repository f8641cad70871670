package dev.kalzu.kvs.spring;

import dev.kalzu.kvs.InvalidConfigException;
import dev.kalzu.kvs.KvsException;
import dev.kalzu.kvs.UnavailableException;
import java.util.Arrays;
import org.springframework.boot.diagnostics.FailureAnalysis;
import org.springframework.boot.diagnostics.FailureAnalyzer;
import org.springframework.core.Ordered;

/** Explains a failed start before Boot's own analyzers can, which print the value of a property. */
final class KvsFailureAnalyzer implements FailureAnalyzer, Ordered {
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    @Override
    public FailureAnalysis analyze(Throwable failure) {
        return Arrays.stream(failure.getSuppressed()).filter(KvsException.class::isInstance).map(KvsException.class::cast).findFirst()
                .or(() -> Fault.cause(failure, KvsException.class))
                .map(cause -> new FailureAnalysis("Cannot start with the configuration from KVS: " + cause.getMessage(), action(cause), cause))
                .orElse(null);
    }

    private static String action(KvsException cause) {
        if (cause instanceof InvalidConfigException) {
            return "Correct the configuration. With kvs.cache-file, an application that has run before starts with the values that it last accepted.";
        }
        if (cause instanceof UnavailableException) {
            return "Check the addresses in KVS_SERVER or kvs.server, and the CA in KVS_CA or kvs.ca. "
                    + "With kvs.cache-file, an application that has run before starts during an outage.";
        }
        return "Check KVS_SERVER or kvs.server, the token in KVS_TOKEN or kvs.token-file, and that its user may read the imported prefix.";
    }
}
