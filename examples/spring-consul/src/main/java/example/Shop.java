package example;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.cloud.context.environment.EnvironmentChangeEvent;
import org.springframework.context.event.EventListener;
import org.springframework.core.env.Environment;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** A web application that responds with its current configuration. */
@SpringBootApplication
@EnableConfigurationProperties(ShopProperties.class)
@RestController
public class Shop {
    private final Environment environment;
    private volatile ShopProperties current;

    Shop(Environment environment, ShopProperties initial) {
        this.environment = environment;
        this.current = initial;
    }

    public static void main(String[] arguments) {
        SpringApplication.run(Shop.class, arguments);
    }

    /** Other beans should call this too, because an injected record keeps its initial values. */
    @GetMapping("/")
    ShopProperties properties() {
        return current;
    }

    /**
     * Replaces all values at once, or none if one is invalid. Spring's own refresh calls setters one by one, so a request
     * could see half of a deployment.
     */
    @EventListener(EnvironmentChangeEvent.class)
    void refresh() {
        current = Binder.get(environment).bindOrCreate(ShopProperties.PREFIX, ShopProperties.class);
    }
}
