package dev.kalzu.kvs.spring;

import dev.kalzu.kvs.FakeStore;
import java.util.Arrays;
import java.util.List;
import java.util.function.Supplier;
import org.springframework.aop.scope.ScopedProxyUtils;
import org.springframework.beans.factory.annotation.Qualifier;
import org.springframework.beans.factory.config.BeanDefinition;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.support.AutowireCandidateQualifier;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.context.ApplicationListener;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.event.ApplicationContextEvent;
import org.springframework.context.event.ContextClosedEvent;
import org.springframework.context.event.ContextRefreshedEvent;
import org.springframework.context.support.AbstractApplicationContext;
import org.springframework.core.ResolvableType;
import org.springframework.util.ClassUtils;
import org.springframework.util.function.SingletonSupplier;

/** Adds the beans of the starter to a context, and ties the subscribers to its life. */
final class Wiring implements ApplicationListener<ApplicationContextEvent> {
    private final ConfigurableApplicationContext context;
    private final Imports imports;

    Wiring(ConfigurableApplicationContext context, Imports imports) {
        this.context = context;
        this.imports = imports;
    }

    void attach() {
        context.addBeanFactoryPostProcessor(this::defineBeans);
        context.addApplicationListener(this);
    }

    @Override
    public void onApplicationEvent(ApplicationContextEvent event) {
        // The events of child contexts arrive here too.
        if (event instanceof ContextRefreshedEvent && context.equals(event.getSource())) {
            imports.run(context);
        } else if (event instanceof ContextClosedEvent && context.equals(event.getSource())) {
            imports.close();
        }
    }

    private void defineBeans(ConfigurableListableBeanFactory beans) {
        List<String> names = Arrays.stream(beans.getBeanNamesForType(Object.class, true, false)).filter(beans::containsBeanDefinition).toList();
        List<PropertiesType> types = names.stream().flatMap(name -> PropertiesType.of(beans, name).stream()).toList();
        Supplier<Checks> checks = SingletonSupplier.of(
                () -> new Checks(context, types, names.stream().flatMap(name -> ValueInjection.of(beans, name).stream()).toList()));
        types.forEach(type -> defineLive(beans, type, checks));
        if (imports.locations().isEmpty()) {
            return;
        }
        // Spring adds this bean after the post-processors and the messages, which converters and validators may need, and before ordinary beans.
        beans.addSingletonCallback(AbstractApplicationContext.APPLICATION_EVENT_MULTICASTER_BEAN_NAME,
                multicaster -> imports.start(checks.get(), context.getEnvironment().getPropertySources()));
        if (imports.locations().get(0).getSource() instanceof FakeStore store) {
            define("kvsFakeStore", FakeStore.class, () -> store);
        }
        if (ClassUtils.isPresent("org.springframework.boot.actuate.info.InfoContributor", getClass().getClassLoader())) {
            define("kvsInfoContributor", ActuatorView.class, () -> new ActuatorView(imports));
        }
    }

    private void defineLive(ConfigurableListableBeanFactory beans, PropertiesType type, Supplier<Checks> checks) {
        String name = ScopedProxyUtils.isScopedTarget(type.beanName) ? ScopedProxyUtils.getOriginalBeanName(type.beanName) : type.beanName;
        RootBeanDefinition live = define(name + ".live", Live.class, () -> {
            // This creates the bean's dependencies outside the lock of the imports.
            beans.getBean(name);
            return imports.live(type, checks.get());
        });
        live.setTargetType(ResolvableType.forClassWithGenerics(Live.class, type.type));
        live.setLazyInit(true);
        live.setPrimary(beans.getBeanDefinition(name).isPrimary());
        live.addQualifier(new AutowireCandidateQualifier(Qualifier.class, name));
    }

    private <T> RootBeanDefinition define(String name, Class<T> type, Supplier<T> supplier) {
        var definition = new RootBeanDefinition(type, supplier);
        definition.setRole(BeanDefinition.ROLE_INFRASTRUCTURE);
        ((BeanDefinitionRegistry) context.getBeanFactory()).registerBeanDefinition(name, definition);
        return definition;
    }
}
