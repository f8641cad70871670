package dev.kalzu.kvs.spring;

import static dev.kalzu.kvs.spring.Output.SECRET;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertLinesMatch;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import jakarta.validation.Valid;
import jakarta.validation.constraints.Max;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Locale;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.ApplicationRunner;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.core.env.Environment;
import org.springframework.core.env.MapPropertySource;
import org.springframework.validation.Validator;
import org.springframework.validation.annotation.Validated;

/** Starts that fail or fall back. */
class StartTest {
    @RegisterExtension
    final Output output = new Output();

    @ConfigurationProperties("shop")
    record Shop(int cartLimit) {}

    record Http(@Max(10) int maxRetries) {}

    @Validated
    @ConfigurationProperties("orders")
    record Orders(@Valid Http http) {}

    @EnableConfigurationProperties(Shop.class)
    static class WithMessages {
        @Bean
        static Validator configurationPropertiesValidator(ApplicationContext context) {
            return Validator.forType(Shop.class, (shop, errors) -> assertEquals("text", context.getMessage("code", null, "text", Locale.ROOT)));
        }
    }

    @EnableConfigurationProperties({Shop.class, Orders.class})
    static class Configuration {
        @Bean
        ApplicationRunner runner(Environment environment) {
            return arguments -> assertNull(environment.getProperty("own.count", Integer.class));
        }

        @Bean
        String injected(@Value("${shop.cart-limit:0}") int limit, Environment environment) {
            return limit + " " + Binder.get(environment).bind("own.number", Integer.class).orElse(0);
        }
    }

    @Test
    void aPropertyNamesTheCertificateAuthority(@TempDir Path folder) {
        fail("cannot read the certificate authority from " + folder.resolve("ca.crt"), "kvs:app", "kvs.ca=" + folder.resolve("ca.crt"));
    }

    @Test
    void anInvalidValueFailsTheStartWithoutBeingShown() {
        var trace = new StringWriter();
        fail("field \"shop.cart-limit\": cannot be converted to int", "kvs:app", "app/shop/cart-limit=" + SECRET).printStackTrace(new PrintWriter(trace));
        assertFalse(trace.toString().contains(SECRET));
    }

    @Test
    void theAnalysisOfOtherBindingsShowsNoValueEither() {
        fail("own/number: cannot be converted to Integer", "kvs:app", "app/own/number=" + SECRET);
        fail("own/count: cannot be converted to Integer", "kvs:app", "app/own/count=" + SECRET);
        fail("logging/level/root: cannot be converted to LogLevel", "kvs:app", "app/logging/level/root=" + SECRET);
    }

    @Test
    void aFaultOutsideTheStoreNamesItsSource() {
        fail("SHOP_CARTLIMIT", "kvs:app", "app/shop/cart-limit=1", "SHOP_CARTLIMIT=many");
    }

    @Test
    void theInvalidOneOfSeveralLocationsIsNamed() {
        fail("key \"app\", field \"shop.cart-limit\"", "kvs:first,kvs:app,kvs:last", "first/a=1", "app/shop/cart-limit=" + SECRET, "last/a=1");
    }

    @Test
    void aViolatedConstraintIsNamedAsItsLocationSpellsIt() {
        fail("key \"app\", field \"orders.http.max-retries\": violates the constraint Max", "kvs:first,kvs:app,kvs:last", "first/a=1",
                "app/orders/http/max-retries=11", "last/a=1");
    }

    @Test
    void aValidatorCanUseTheMessagesOfTheContext() {
        try (var app = new Application(WithMessages.class, "kvs:app", "app/shop/cart-limit=1")) {
            assertNull(app.error("app"));
        }
    }

    @Test
    void aFaultBelowApplicationNamesThatKey() {
        fail("field \"application.shop.cart-limit\"", "kvs:app", "app/application/shop/cart-limit=" + SECRET);
        fail("application/own/number: cannot be converted", "kvs:app", "app/application/own/number=" + SECRET);
    }

    @Test
    void aFileThatOverridesTheStoreIsNamed(@TempDir Path folder) throws IOException {
        Files.writeString(folder.resolve("application.properties"), "spring.config.import=kvs:app\nlower=file");
        Files.writeString(folder.resolve("application-prod.properties"), "maxBody=" + SECRET + "\nsame=1");
        String[] settings = {"spring.config.location=" + folder.toUri(), "spring.profiles.active=prod", "app/application/max-body=1", "app/same=1",
            "app/lower=1", "app/variable=1", "VARIABLE=2"};
        try (var app = new Application(Configuration.class, "", settings)) {
            app.store().put("app/same", SECRET);
            assertLinesMatch(List.of(".*\"max-body\".*application-prod.properties.*", ".*\"same\".*application-prod.properties.*"),
                    output.text().lines().filter(line -> line.contains("WARN")).toList());
        }
    }

    @Test
    void aPrefixNeedsKeysUnlessItIsOptional() {
        fail("the prefix has no keys", "kvs:typo", "app/shop/cart-limit=1");
        try (var app = new Application(Configuration.class, "kvs:app,optional:kvs:later", "app/shop/cart-limit=1")) {
            app.store().delete("app/shop/cart-limit");
            assertEquals(1, app.live(Shop.class).cartLimit());
            app.store().put("later/shop/cart-limit", 2);
            assertEquals(2, app.live(Shop.class).cartLimit());
        }
    }

    @Test
    void beansGetTheFallbackOfAnInvalidLocationAndTheValuesOfAllOthers() {
        try (var app = new Application(Configuration.class, "kvs:first,optional:kvs:app,optional:kvs:last", "first/shop/cart-limit=1",
                "app/shop/cart-limit=" + SECRET, "last/own/number=2")) {
            assertEquals("1 2", app.context.getBean("injected"));
            assertNull(app.error("last"));
            assertTrue(output.text().contains("with other values of kvs:app"));
            app.store().put("app/shop/cart-limit", 3);
            assertEquals(3, app.live(Shop.class).cartLimit());
        }
    }

    @Test
    void theStoreRanksBetweenTheImportingFileAndThoseOfProfiles(@TempDir Path folder) throws IOException {
        Files.writeString(folder.resolve("application.properties"), "spring.config.import=kvs:app\na=file\nb=file");
        Files.writeString(folder.resolve("application-prod.properties"), "b=profile\nkvs.fake[app/c]=too late");
        String[] settings = {"spring.config.location=" + folder.toUri(), "spring.profiles.active=prod", "app/a=store", "app/b=store"};
        try (var app = new Application(Configuration.class, "", settings)) {
            assertEquals("store profile null", app.property("a") + " " + app.property("b") + " " + app.property("c"));
        }
    }

    @Test
    void liveAlsoWorksWithoutAnImport() {
        try (var app = new Application(Configuration.class, "", "shop.cart-limit=4")) {
            assertEquals(new Shop(4), app.live(Shop.class));
        }
    }

    @Test
    void everyPropertyIsTextAndAnApplicationWithoutAnImportGetsNone() {
        for (String imports : List.of("kvs:app", "")) {
            try (var app = new Application(Configuration.class, imports, "app/a=1")) {
                var defaults = (MapPropertySource) app.context.getEnvironment().getPropertySources().get("defaultProperties");
                defaults.getSource().keySet().forEach(app::property);
                assertEquals(imports.isEmpty(), app.property(Imports.PROPERTY) == null);
            }
        }
    }

    private RuntimeException fail(String description, String imports, String... settings) {
        RuntimeException failure = assertThrows(RuntimeException.class, () -> new Application(Configuration.class, imports, settings));
        assertTrue(output.text().lines().anyMatch(line -> line.startsWith("Cannot start with the configuration from KVS") && line.contains(description)));
        return failure;
    }
}
