package dev.kalzu.kvs.spring;

import jakarta.validation.ConstraintValidator;
import org.springframework.beans.BeanUtils;
import org.springframework.boot.validation.MessageInterpolatorFactory;
import org.springframework.context.ApplicationContext;
import org.springframework.validation.Validator;
import org.springframework.validation.beanvalidation.LocalValidatorFactoryBean;
import org.springframework.validation.beanvalidation.SpringConstraintValidatorFactory;

/** Checks annotations such as {@code @NotNull}. This class is loaded only if the application has Bean Validation. */
final class BeanValidation extends SpringConstraintValidatorFactory {
    private BeanValidation(ApplicationContext context) {
        super(context.getAutowireCapableBeanFactory());
    }

    static Validator validator(ApplicationContext context) {
        var validator = new LocalValidatorFactoryBean();
        validator.setApplicationContext(context);
        validator.setConstraintValidatorFactory(new BeanValidation(context));
        validator.setMessageInterpolator(new MessageInterpolatorFactory(context).getObject());
        validator.afterPropertiesSet();
        return validator;
    }

    /** The built-in validators need no dependencies. As beans, each would cause a warning that it is created early. */
    @Override
    public <T extends ConstraintValidator<?, ?>> T getInstance(Class<T> type) {
        return type.getName().startsWith("org.hibernate.validator.") ? BeanUtils.instantiateClass(type) : super.getInstance(type);
    }
}
