package dev.kalzu.kvs.spring;

import static dev.kalzu.kvs.spring.Output.SECRET;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import dev.kalzu.kvs.FakeStore;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.boot.actuate.endpoint.SanitizableData;
import org.springframework.boot.actuate.endpoint.SanitizingFunction;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.cloud.autoconfigure.RefreshAutoConfiguration;
import org.springframework.cloud.context.config.annotation.RefreshScope;
import org.springframework.cloud.context.refresh.ContextRefresher;
import org.springframework.context.ApplicationListener;
import org.springframework.context.PayloadApplicationEvent;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.context.event.EventListener;
import org.springframework.core.env.Environment;
import org.springframework.core.env.PropertySource;

/** How accepted changes reach an application. */
class ChangeTest {
    @RegisterExtension
    final Output output = new Output();

    @ConfigurationProperties("shop")
    record Shop(int cartLimit, String offer, List<String> hosts, Map<String, Integer> prices) {
        Shop {
            if (offer != null && cartLimit > 100) {
                throw new IllegalArgumentException(offer + " is too expensive for such carts");
            }
        }
    }

    @EnableConfigurationProperties(Shop.class)
    static class Plain {}

    static class Banner {
        private int cartLimit;

        public int getCartLimit() {
            return cartLimit;
        }

        public void setCartLimit(int cartLimit) {
            this.cartLimit = cartLimit;
        }
    }

    @Import(RefreshAutoConfiguration.class)
    static class Refreshed {
        @Bean
        @RefreshScope
        @ConfigurationProperties("shop")
        Banner banner() {
            return new Banner();
        }
    }

    @EnableConfigurationProperties(Shop.class)
    static class ChangedDuringStart {
        @Bean
        String seenByBeans(FakeStore store, Environment environment, Live<Shop> shop) {
            store.put("app/shop/cart-limit", 2);
            return environment.getProperty("shop.cart-limit") + " " + shop.get().cartLimit();
        }
    }

    @Test
    void aChangeReachesLiveAndTheEnvironmentWhole() {
        try (var app = new Application(Plain.class, "kvs:app", "app/shop/cart-limit=1", "app/shop/offer=free")) {
            Shop first = app.live(Shop.class);
            assertEquals(new Shop(1, "free", null, null), first);
            assertSame(first, app.live(Shop.class));

            app.store().update(Map.of("app/shop/cart-limit", 2, "app/shop", Map.of("hosts", List.of("a", "b"), "prices", Map.of("tea", 3))));
            assertEquals(new Shop(2, "free", List.of("a", "b"), Map.of("tea", 3)), app.live(Shop.class));
            assertEquals("b", app.property("shop.hosts[1]"));
            assertEquals(List.of(new KvsChangedEvent(Set.of("shop.cart-limit", "shop.hosts[0]", "shop.hosts[1]", "shop.prices.tea"))), app.events);

            app.store().put("app/shop", Map.of("hosts", List.of("a")));
            app.store().delete("app/shop/offer");
            assertEquals(new Shop(2, null, List.of("a"), null), app.live(Shop.class));
            assertNull(app.property("shop.offer"));
            assertEquals(first, app.context.getBean(Shop.class));
            assertEquals(Set.of("ageSeconds"), app.info("app").keySet());
        }
    }

    @Test
    void theKeyApplicationLiesBeneathTheOthersAndChangesWithThem() {
        try (var app = new Application(Plain.class, "kvs:app", "app/secrets/code=a")) {
            app.store().put("app/application", Map.of("shop", Map.of("cart-limit", 1, "offer", "${secrets.code}", "hosts", List.of("a", "b"))));
            assertEquals(new Shop(1, "a", List.of("a", "b"), null), app.live(Shop.class));
            assertEquals("1", app.property("application.shop.cart-limit"));
            app.store().update(Map.of("app/application/shop/cart-limit", SECRET, "app/secrets/code", "b"));
            assertTrue(app.error("app").contains("field \"application.shop.cart-limit\""), app.error("app"));
            assertEquals("a", app.property("secrets.code"));
            app.store().put("app/shop", Map.of("cartLimit", 2, "hosts", List.of("c")));
            assertEquals(new Shop(2, "b", List.of("c"), null), app.live(Shop.class));
        }
    }

    @Test
    void variablesTakePrecedenceAndPlaceholdersFollow() {
        String[] settings = {"app/shop/cart-limit=" + SECRET, "app/secrets/code=a", "SHOP_CARTLIMIT=7", "SHOP=other", "shop.offer=code ${secrets.code}"};
        try (var app = new Application(Plain.class, "kvs:app", settings)) {
            assertEquals(new Shop(7, "code a", null, null), app.live(Shop.class));
            app.store().put("app/secrets/code", "b");
            assertEquals("code b", app.live(Shop.class).offer());
            app.store().put("app/shop/offer", "at most ${shop.cart-limit}");
            assertEquals("at most 7", app.live(Shop.class).offer());

            PropertySource<?> source = app.context.getEnvironment().getPropertySources().get("kvs:app");
            SanitizableData shown = app.context.getBean(SanitizingFunction.class).apply(new SanitizableData(source, "shop.cart-limit", SECRET));
            assertEquals(SanitizableData.SANITIZED_VALUE, shown.getValue());
        }
    }

    @Test
    void aLaterLocationWinsAndCanMendTheRefusalOfAnother() {
        try (var app = new Application(Plain.class, "kvs:common,kvs:app", "common/shop/cart-limit=1", "common/shop/offer=a", "app/shop/cart-limit=2")) {
            assertEquals(new Shop(2, "a", null, null), app.live(Shop.class));
            app.store().put("app/shop/cart-limit", 200);
            assertTrue(app.error("app").contains("is refused with IllegalArgumentException"), app.error("app"));
            assertNull(app.error("common"));
            app.store().delete("common/shop/offer");
            // Any write waits for all subscribers.
            app.store().put("unrelated", 1);
            assertEquals(new Shop(200, null, null, null), app.live(Shop.class));
            assertNull(app.error("app"));
        }
    }

    @Test
    void aChangeDuringTheStartWaitsUntilAllBeansExist() {
        try (var app = new Application(ChangedDuringStart.class, "kvs:app", "app/shop/cart-limit=1")) {
            assertEquals("1 1", app.context.getBean("seenByBeans"));
            assertEquals(2, app.live(Shop.class).cartLimit());
            assertEquals(List.of(new KvsChangedEvent(Set.of("shop.cart-limit"))), app.events);
        }
    }

    @Test
    void springCloudsRefreshKeepsTheSubscriberAndItsRefusal() {
        try (var app = new Application(Refreshed.class, "kvs:app", "app/shop/cart-limit=1")) {
            Banner banner = app.context.getBean(Banner.class);
            assertEquals(1, banner.getCartLimit());
            app.store().put("app/shop/cart-limit", 2);
            app.store().put("app/shop/cart-limit", SECRET);
            assertEquals(Set.of(), app.context.getBean(ContextRefresher.class).refresh());
            assertEquals(List.of("2", 2), List.of(app.property("shop.cart-limit"), banner.getCartLimit()));
            app.store().put("app/shop/cart-limit", 3);
            assertEquals(3, app.live(Banner.class).getCartLimit());
            assertEquals("3", app.property("shop.cart-limit"));
        }
    }

    @Test
    void eachContextHasItsOwnSubscriberWhichEndsWithIt() {
        try (var app = new Application(Plain.class, "kvs:app", "app/shop/cart-limit=1")) {
            var other = new Application(Plain.class, "kvs:app", "app/shop/cart-limit=5");
            FakeStore otherStore = other.store();
            other.close();
            otherStore.put("app/shop/cart-limit", 6);
            app.store().put("app/shop/cart-limit", 2);
            assertEquals(List.of("2", "5"), List.of(app.property("shop.cart-limit"), other.property("shop.cart-limit")));
        }
    }

    @Test
    void aListenerThatThrowsRefusesTheDeploymentWithoutBeingQuoted() {
        try (var app = new Application(Plain.class, "kvs:common,kvs:app", "common/word=" + SECRET, "app/shop/offer=a")) {
            app.context.addApplicationListener((ApplicationListener<?>) event -> {
                if (event instanceof PayloadApplicationEvent) {
                    throw new IllegalStateException("cannot use " + app.property("word"));
                }
            });
            assertFalse(output.text().contains("refuses"));
            app.store().put("app/shop/offer", "b");
            assertTrue(output.text().contains("IllegalStateException at dev.kalzu.kvs.spring.ChangeTest"));
            assertEquals(List.of("app"), refusingPrefixes());
        }
    }

    static class FailingListener {
        @Bean
        String change(FakeStore store) {
            store.update(Map.of("first/a", 2, "second/b", 2));
            return "";
        }

        @EventListener(KvsChangedEvent.class)
        void fail() {
            throw new IllegalStateException();
        }
    }

    @Test
    void aListenerRefusesExactlyTheLocationsOfItsEvent() {
        try (var app = new Application(FailingListener.class, "kvs:first,kvs:second,kvs:third", "first/a=1", "second/b=1", "third/c=1")) {
            assertEquals(List.of(new KvsChangedEvent(Set.of("a", "b"))), app.events);
            assertEquals(List.of("first", "second"), refusingPrefixes());
        }
    }

    private List<String> refusingPrefixes() {
        return Pattern.compile("refuses the configuration at \"(\\w+)").matcher(output.text()).results().map(match -> match.group(1)).sorted().toList();
    }
}
