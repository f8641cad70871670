package example;

import dev.kalzu.kvs.spring.Live;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** A web application that responds with its current configuration. */
@SpringBootApplication
@EnableConfigurationProperties(ShopProperties.class)
@RestController
public class Shop {
    // An injected ShopProperties would keep its first values.
    private final Live<ShopProperties> properties;

    Shop(Live<ShopProperties> properties) {
        this.properties = properties;
    }

    public static void main(String[] arguments) {
        SpringApplication.run(Shop.class, arguments);
    }

    @GetMapping("/")
    ShopProperties properties() {
        return properties.get();
    }
}
