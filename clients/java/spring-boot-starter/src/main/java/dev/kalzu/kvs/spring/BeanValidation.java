package dev.kalzu.kvs.spring;

import org.springframework.boot.validation.MessageInterpolatorFactory;
import org.springframework.context.ApplicationContext;
import org.springframework.validation.Validator;
import org.springframework.validation.beanvalidation.LocalValidatorFactoryBean;

/** Checks annotations such as {@code @NotNull}. This class is loaded only if the application has Bean Validation. */
final class BeanValidation {
    private BeanValidation() {}

    static Validator validator(ApplicationContext context) {
        var validator = new LocalValidatorFactoryBean();
        validator.setApplicationContext(context);
        validator.setMessageInterpolator(new MessageInterpolatorFactory(context).getObject());
        validator.afterPropertiesSet();
        return validator;
    }
}
