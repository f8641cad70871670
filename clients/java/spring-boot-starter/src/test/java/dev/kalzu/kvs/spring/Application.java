package dev.kalzu.kvs.spring;

import dev.kalzu.kvs.FakeStore;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import org.springframework.boot.Banner;
import org.springframework.boot.actuate.info.Info;
import org.springframework.boot.actuate.info.InfoContributor;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.PayloadApplicationEvent;
import org.springframework.core.ResolvableType;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.core.env.SystemEnvironmentPropertySource;

/** A context without auto-configuration, which imports from a fake store. */
final class Application implements AutoCloseable {
    final ConfigurableApplicationContext context;
    final List<Object> events = new CopyOnWriteArrayList<>();

    /** A setting is a key of the store such as "app/shop/limit=1", a variable such as "SHOP_LIMIT=1", or a property. */
    Application(Class<?> configuration, String imports, String... settings) {
        var variables = new HashMap<String, Object>();
        var builder = new SpringApplicationBuilder(configuration).bannerMode(Banner.Mode.OFF).logStartupInfo(false).registerShutdownHook(false);
        builder.properties(Map.of("spring.config.import", imports));
        Arrays.stream(settings).map(setting -> setting.split("=", 2)).forEach(parts -> {
            if (Character.isUpperCase(parts[0].charAt(0))) {
                variables.put(parts[0], parts[1]);
            } else {
                builder.properties(Map.of(parts[0].contains("/") ? "kvs.fake[" + parts[0] + "]" : parts[0], parts[1]));
            }
        });
        var environment = new StandardEnvironment();
        String name = StandardEnvironment.SYSTEM_ENVIRONMENT_PROPERTY_SOURCE_NAME;
        environment.getPropertySources().replace(name, new SystemEnvironmentPropertySource(name, variables));
        context = builder.environment(environment).listeners(event -> {
            if (event instanceof PayloadApplicationEvent<?> payload && payload.getPayload() instanceof KvsChangedEvent) {
                events.add(payload.getPayload());
            }
        }).run();
    }

    FakeStore store() {
        return context.getBean(FakeStore.class);
    }

    <T> T live(Class<T> type) {
        return context.<Live<T>>getBeanProvider(ResolvableType.forClassWithGenerics(Live.class, type)).getObject().get();
    }

    String property(String name) {
        return context.getEnvironment().getProperty(name);
    }

    /** Returns what Actuator shows of a prefix. */
    Map<?, ?> info(String prefix) {
        var builder = new Info.Builder();
        context.getBean(InfoContributor.class).contribute(builder);
        return (Map<?, ?>) builder.build().get("kvs", Map.class).get(prefix);
    }

    String error(String prefix) {
        return (String) info(prefix).get("error");
    }

    @Override
    public void close() {
        context.close();
    }
}
