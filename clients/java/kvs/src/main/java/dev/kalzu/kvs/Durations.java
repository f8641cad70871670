package dev.kalzu.kvs;

import java.math.BigDecimal;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Reads durations as the other libraries write them, such as {@code 1h30m} or {@code 0.5s}, and in ISO 8601. */
final class Durations {
    private static final Pattern PART = Pattern.compile("(\\d{1,20}(?:\\.\\d{0,20})?|\\.\\d{1,20})(ns|us|µs|μs|ms|s|m|h|d)");
    private static final Map<String, TimeUnit> UNITS = Map.of("ns", TimeUnit.NANOSECONDS, "ms", TimeUnit.MILLISECONDS,
            "s", TimeUnit.SECONDS, "m", TimeUnit.MINUTES, "h", TimeUnit.HOURS, "d", TimeUnit.DAYS);

    private Durations() {}

    /** Throws a {@link RuntimeException} for an invalid text. */
    static Duration parse(String text) {
        String unsigned = text.startsWith("-") || text.startsWith("+") ? text.substring(1) : text;
        if (unsigned.regionMatches(true, 0, "P", 0, 1)) {
            return Duration.parse(text);
        }
        Duration sum = Duration.ZERO;
        if ("0".equals(unsigned)) {
            return sum;
        }
        Matcher part = PART.matcher(unsigned);
        do {
            if (!part.lookingAt()) {
                throw new IllegalArgumentException("not a duration");
            }
            TimeUnit unit = UNITS.getOrDefault(part.group(2), TimeUnit.MICROSECONDS);
            BigDecimal nanos = new BigDecimal(part.group(1)).multiply(BigDecimal.valueOf(unit.toNanos(1)));
            sum = sum.plusNanos(nanos.toBigInteger().longValueExact());
            part.region(part.end(), unsigned.length());
        } while (part.regionStart() < unsigned.length());
        return text.startsWith("-") ? sum.negated() : sum;
    }
}
