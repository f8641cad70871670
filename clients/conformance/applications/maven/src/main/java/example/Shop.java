package example;

import dev.kalzu.kvs.spring.Live;
import org.springframework.boot.CommandLineRunner;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.context.annotation.Bean;

@SpringBootApplication
@EnableConfigurationProperties(Shop.Database.class)
public class Shop {
    @ConfigurationProperties("db")
    record Database(String host) {}

    @Bean
    CommandLineRunner print(Live<Database> database) {
        return arguments -> System.out.println(database.get().host());
    }

    public static void main(String[] arguments) {
        String[] options = {"--spring.config.import=kvs:shop", "--spring.main.banner-mode=off", "--logging.level.root=warn"};
        SpringApplication.run(Shop.class, options).close();
    }
}
