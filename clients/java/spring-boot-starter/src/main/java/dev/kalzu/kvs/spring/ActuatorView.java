package dev.kalzu.kvs.spring;

import java.util.LinkedHashMap;
import java.util.Map;
import java.util.TreeMap;
import org.springframework.boot.actuate.endpoint.SanitizableData;
import org.springframework.boot.actuate.endpoint.SanitizingFunction;
import org.springframework.boot.actuate.info.Info;
import org.springframework.boot.actuate.info.InfoContributor;

/**
 * Shows the state of each location in {@code /actuator/info}, and masks its values in other endpoints. It is no health indicator, since an
 * outage of KVS must not make a pod unready, and since Boot 4 has moved those classes.
 */
final class ActuatorView implements InfoContributor, SanitizingFunction {
    private final Imports imports;

    ActuatorView(Imports imports) {
        this.imports = imports;
    }

    @Override
    public void contribute(Info.Builder builder) {
        var states = new TreeMap<String, Map<String, Object>>();
        for (Location location : imports.locations()) {
            var state = new LinkedHashMap<String, Object>();
            location.bound.age().ifPresent(age -> state.put("ageSeconds", (double) age.toMillis() / 1000));
            location.bound.error().ifPresent(error -> state.put("error", error.getMessage()));
            states.put(location.prefix, state);
        }
        builder.withDetail("kvs", states);
    }

    @Override
    public SanitizableData apply(SanitizableData data) {
        boolean isStored = data.getPropertySource() != null && data.getPropertySource().getName().startsWith(KvsResource.SCHEME);
        return isStored ? data.withSanitizedValue() : data;
    }
}
