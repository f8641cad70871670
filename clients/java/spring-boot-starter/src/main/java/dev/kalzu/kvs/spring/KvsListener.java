package dev.kalzu.kvs.spring;

import java.util.HashMap;
import org.springframework.boot.context.event.ApplicationContextInitializedEvent;
import org.springframework.boot.context.event.ApplicationEnvironmentPreparedEvent;
import org.springframework.boot.context.event.ApplicationFailedEvent;
import org.springframework.boot.context.event.ApplicationStartedEvent;
import org.springframework.boot.context.event.SpringApplicationEvent;
import org.springframework.context.ApplicationListener;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.Ordered;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.MutablePropertySources;

/** Accompanies the start of one application. Unlike an auto-configuration, it also sees early failures, and runs in test slices. */
final class KvsListener implements ApplicationListener<SpringApplicationEvent>, Ordered {
    // Spring Cloud's refresh keeps this source when it runs the loaders again. Boot 4 has moved the class that has its name.
    private static final String DEFAULTS = "defaultProperties";

    private Imports imports = new Imports();

    /** Boot runs the loaders in the next position. */
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE + 9;
    }

    @Override
    public void onApplicationEvent(SpringApplicationEvent event) {
        if (event instanceof ApplicationEnvironmentPreparedEvent prepared) {
            imports = new Imports();
            Imports.BY_ID.put(imports.id, imports);
            MutablePropertySources sources = prepared.getEnvironment().getPropertySources();
            if (!sources.contains(DEFAULTS)) {
                sources.addLast(new MapPropertySource(DEFAULTS, new HashMap<>()));
            }
            if (sources.get(DEFAULTS) instanceof MapPropertySource defaults) {
                defaults.getSource().put(Imports.PROPERTY, imports.id);
            }
        } else if (event instanceof ApplicationContextInitializedEvent initialized) {
            ConfigurableApplicationContext context = initialized.getApplicationContext();
            if (imports.locations().isEmpty() && context.getEnvironment().getPropertySources().get(DEFAULTS) instanceof MapPropertySource defaults) {
                defaults.getSource().remove(Imports.PROPERTY);
                imports.close();
            }
            new Wiring(context, imports).attach();
        } else if (event instanceof ApplicationStartedEvent) {
            // This precedes the runners, which may never end.
            imports.locations().forEach(location -> location.bound.reportStart());
        } else if (event instanceof ApplicationFailedEvent failed) {
            Fault.behind(failed.getException(), imports).filter(fault -> !imports.locations().isEmpty()).map(imports::asStored).ifPresent(fault -> {
                imports.failStart(fault);
                // The failure analyzer prints this instead of the value.
                failed.getException().addSuppressed(fault.toException());
            });
            imports.close();
        }
    }
}
