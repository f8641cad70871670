package dev.kalzu.kvs.spring;

import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Collectors;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.core.env.PropertySources;

/** The locations of one application. It accepts or refuses their changes, and passes the accepted ones on. */
final class Imports {
    /** The resolver finds this object through a property with its id, since applications expect every property to convert to text. */
    static final String PROPERTY = "dev.kalzu.kvs.imports";
    static final Map<String, Imports> BY_ID = new ConcurrentHashMap<>();

    final String id = UUID.randomUUID().toString();
    private final List<Location> locations = new CopyOnWriteArrayList<>();
    // The lock of this object guards all writes, and those to the locations.
    private volatile Map<PropertiesType, Object> liveValues = Map.of();
    // These are null until the types are known.
    private volatile Checks checks;
    private volatile PropertySources sources;
    // This is null while the context creates its beans, which must all get the same values.
    private ApplicationEventPublisher events;

    List<Location> locations() {
        return locations;
    }

    /** Returns the running subscriber if Spring Cloud's refresh loads a location again. */
    Location open(KvsResource resource) {
        return locations.stream().filter(location -> location.prefix.equals(resource.prefix)).findFirst().orElseGet(() -> {
            if (checks != null) {
                throw new IllegalStateException("restart the application to import " + resource);
            }
            var location = new Location(resource, this::publish);
            locations.add(location);
            return location;
        });
    }

    /** Chooses the values that the beans are created with: for each location, those of the store, or else its fallback. */
    void start(Checks typeChecks, PropertySources allSources) {
        sources = allSources;
        checks = typeChecks;
        var order = new ArrayList<>(locations);
        if (order.size() > 1) {
            // Otherwise one invalid location would make all others seem invalid.
            checks.findFault(accepted()).ifPresent(fault -> {
                order.sort(Comparator.comparing(location -> fault.in(location.bound.get()).isEmpty()));
                order.forEach(Location::assumeFallback);
            });
        }
        order.forEach(location -> location.bound.validateWith(document -> accept(location, document)));
        synchronized (this) {
            locations.forEach(Location::logStart);
            locations.forEach(location -> location.logOverridden(location.accepted().keySet(), sources));
            locations.forEach(Location::show);
        }
    }

    /** Passes on the changes that have arrived during the start, and all later ones. */
    void run(ApplicationEventPublisher publisher) {
        synchronized (this) {
            events = publisher;
        }
        publish();
    }

    synchronized Live<Object> live(PropertiesType type, Checks typeChecks) {
        var values = new HashMap<>(liveValues);
        values.put(type, typeChecks.create(type, Map.of()));
        type.becomeLive();
        liveValues = values;
        return () -> liveValues.get(type);
    }

    Optional<String> propertyWith(Object value) {
        return locations.stream().flatMap(location -> location.accepted().entrySet().stream())
                .filter(property -> property.getValue().equals(value)).map(Map.Entry::getKey).findFirst();
    }

    Fault asStored(Fault fault) {
        return locations.stream().flatMap(location -> fault.in(location.bound.get()).stream()).findFirst().orElse(fault);
    }

    void failStart(Fault fault) {
        for (Location location : locations) {
            if (checks == null) {
                location.noteRefusal(location.accepted());
            }
            location.bound.reportFailedStart(fault.toException());
        }
    }

    void close() {
        BY_ID.remove(id);
        locations.forEach(location -> location.bound.close());
    }

    /** Accepts in the same step as it checks, so that no two locations are each checked with the other's old values. */
    private synchronized void accept(Location location, Map<String, Object> document) {
        Map<String, Object> properties = Names.flatten(document);
        Map<String, Map<String, Object>> candidate = accepted();
        candidate.put(location.getName(), properties);
        Optional<Fault> fault = checks.findFault(candidate);
        if (fault.isPresent()) {
            location.noteRefusal(properties);
            throw fault.get().in(document).orElse(fault.get()).toException();
        }
        location.accept(properties);
    }

    /** The subscriber that calls this need not be one whose change it passes on, so it must not get the exception. */
    private void publish() {
        var changed = new HashMap<Location, Map<String, Object>>();
        try {
            publishAndCollect(changed);
        } catch (Throwable e) {
            Location.LOG.warn("applying a change from KVS has failed with " + Fault.origin(e));
            changed.forEach(Location::setUnusable);
        }
        locations.forEach(Location::refuseIfUnusable);
    }

    private void publishAndCollect(Map<Location, Map<String, Object>> changed) {
        var names = new TreeSet<String>();
        ApplicationEventPublisher publisher;
        synchronized (this) {
            publisher = events;
            for (Location location : locations) {
                if (!location.pendingNames().isEmpty()) {
                    names.addAll(location.pendingNames());
                    changed.put(location, location.accepted());
                    location.setUnusable(null);
                }
            }
            if (publisher == null || names.isEmpty()) {
                return;
            }
            var values = new HashMap<>(liveValues);
            values.replaceAll((type, old) -> checks.create(type, accepted()));
            locations.forEach(location -> location.logOverridden(location.pendingNames(), sources));
            locations.forEach(Location::show);
            liveValues = values;
        }
        // A change that was refused with the old values of this location may fit its new ones.
        locations.forEach(location -> location.bound.validateAgain());
        publisher.publishEvent(new KvsChangedEvent(Collections.unmodifiableSet(names)));
    }

    private Map<String, Map<String, Object>> accepted() {
        return new HashMap<>(locations.stream().collect(Collectors.toMap(Location::getName, Location::accepted)));
    }
}
