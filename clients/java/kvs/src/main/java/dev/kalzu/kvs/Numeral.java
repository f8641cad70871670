package dev.kalzu.kvs;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.util.Optional;

/**
 * A JSON number that no class of the JDK would print as it is stored, such as {@code 12345e7}. It may be a password that looks like a
 * number.
 */
final class Numeral extends Number {
    private static final long serialVersionUID = 1;
    // Parsing more digits takes quadratic time.
    private static final int MAX_PARSED_LENGTH = 1000;

    private final String text;

    private Numeral(String text) {
        this.text = text;
    }

    /** Returns the narrowest of Integer, Long, BigInteger, BigDecimal and Numeral that prints as the text. */
    static Number parse(String text) {
        return exact(text).map(Numeral::narrow).filter(number -> number.toString().equals(text)).orElseGet(() -> new Numeral(text));
    }

    /** Returns nothing for a number with too many digits, or too large an exponent. */
    static Optional<BigDecimal> exact(String text) {
        try {
            return text.length() > MAX_PARSED_LENGTH ? Optional.empty() : Optional.of(new BigDecimal(text));
        } catch (NumberFormatException e) {
            return Optional.empty();
        }
    }

    private static Number narrow(BigDecimal number) {
        if (number.scale() != 0) {
            return number;
        }
        BigInteger integer = number.unscaledValue();
        if (integer.bitLength() < Integer.SIZE) {
            return integer.intValue();
        }
        return integer.bitLength() < Long.SIZE ? Long.valueOf(integer.longValue()) : integer;
    }

    @Override
    public int intValue() {
        return (int) doubleValue();
    }

    @Override
    public long longValue() {
        return (long) doubleValue();
    }

    @Override
    public float floatValue() {
        return Float.parseFloat(text);
    }

    @Override
    public double doubleValue() {
        return Double.parseDouble(text);
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof Numeral numeral && text.equals(numeral.text);
    }

    @Override
    public int hashCode() {
        return text.hashCode();
    }

    @Override
    public String toString() {
        return text;
    }
}
