import java.io.File;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName.Form;
import org.springframework.boot.context.properties.source.ConfigurationPropertySource;
import org.springframework.boot.context.properties.source.IterableConfigurationPropertySource;
import org.springframework.boot.env.PropertiesPropertySourceLoader;
import org.springframework.boot.env.YamlPropertySourceLoader;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.PropertySource;
import org.springframework.core.io.FileSystemResource;
import tools.jackson.core.type.TypeReference;
import tools.jackson.databind.json.JsonMapper;

/** Reads a JSON list of cases, each a list of layers. Prints the properties of each, or null if Spring refuses a file. */
final class SpringReader {
    private static final JsonMapper JSON = new JsonMapper();

    public static void main(String[] arguments) {
        var results = new ArrayList<Map<String, String>>();
        for (var layers : JSON.readValue(System.in, String[][].class)) {
            try {
                var sources = new ArrayList<PropertySource<?>>();
                for (var layer : layers) {
                    load(layer).forEach(source -> sources.add(0, source));
                }
                results.add(effective(sources));
            } catch (IOException | RuntimeException refusal) {
                results.add(null);
            }
        }
        JSON.writeValue(System.out, results);
    }

    /** A file `.keys` is a JSON object of texts, which stands for keys that Spring gets from Consul's API. */
    private static List<PropertySource<?>> load(String file) throws IOException {
        if (file.endsWith(".keys")) {
            return List.of(new MapPropertySource(file, JSON.readValue(new File(file), new TypeReference<Map<String, Object>>() {})));
        }
        var loader = file.endsWith(".properties") ? new PropertiesPropertySourceLoader() : new YamlPropertySourceLoader();
        return loader.load(file, new FileSystemResource(file));
    }

    /** As in Spring's binder, the first source that has a property decides, and a list comes from one source only. */
    private static Map<String, String> effective(List<PropertySource<?>> sources) {
        var properties = new TreeMap<String, String>();
        Set<String> decided = new HashSet<>();
        for (var source : sources) {
            var names = (IterableConfigurationPropertySource) ConfigurationPropertySource.from(source);
            Set<String> own = new HashSet<>();
            for (var name : names) {
                var setting = uniform(name, firstIndex(name));
                if (!decided.contains(setting)) {
                    own.add(setting);
                    var property = names.getConfigurationProperty(name);
                    properties.put(uniform(name, name.getNumberOfElements()), property == null ? "" : String.valueOf(property.getValue()));
                }
            }
            decided.addAll(own);
        }
        return properties;
    }

    private static int firstIndex(ConfigurationPropertyName name) {
        int at = 0;
        while (at < name.getNumberOfElements() && !name.isNumericIndex(at)) {
            at++;
        }
        return at;
    }

    /** The first elements of a name, in the form that all of its spellings share. */
    private static String uniform(ConfigurationPropertyName name, int length) {
        var elements = new ArrayList<String>();
        for (int at = 0; at < length; at++) {
            elements.add(name.getElement(at, Form.UNIFORM));
        }
        return String.join(".", elements);
    }
}
