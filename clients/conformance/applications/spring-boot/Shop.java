package example;

import dev.kalzu.kvs.spring.KvsChangedEvent;
import dev.kalzu.kvs.spring.Live;
import jakarta.validation.constraints.Positive;
import java.util.Map;
import java.util.Optional;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.event.EventListener;
import org.springframework.core.env.Environment;
import org.springframework.stereotype.Component;
import org.springframework.validation.annotation.Validated;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** A web application that logs in again when its password changes. */
@SpringBootApplication
@EnableConfigurationProperties({Shop.Cart.class, Shop.Database.class})
@RestController
public class Shop {
    @Validated
    @ConfigurationProperties("cart")
    record Cart(@Positive int limit) {}

    @ConfigurationProperties("db")
    record Database(String user, String password) {}

    @Component
    @ConditionalOnProperty("cart.sale")
    static class Sale {}

    private final Live<Cart> cart;
    private final Live<Database> database;
    private final Environment environment;
    private final boolean hasSale;
    private volatile String login;

    Shop(Live<Cart> cart, Live<Database> database, Environment environment, Optional<Sale> sale) {
        this.cart = cart;
        this.database = database;
        this.environment = environment;
        this.hasSale = sale.isPresent();
        logIn();
    }

    public static void main(String[] arguments) {
        SpringApplication.run(Shop.class, arguments);
    }

    @EventListener(KvsChangedEvent.class)
    void logIn() {
        Database now = database.get();
        login = now.user() + ":" + now.password();
    }

    @GetMapping("/")
    Map<String, Object> page() {
        return Map.of("limit", cart.get().limit(), "property", environment.getProperty("cart.limit"), "login", login, "sale", hasSale);
    }
}
