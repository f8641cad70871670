//! Removes values from the messages of parsers. `kvs import` shows them to a person, but a plan ends up in the log of a
//! pipeline, and an invalid file gives no hint of which values are secrets.

/// The texts before and after a value, and what replaces all three.
const QUOTES: [(&str, &str, &str); 6] = [
    (", in which it has \"", "\": save it", ": save it"),
    (
        ": the tag ",
        " has no meaning in JSON; remove it",
        ": a tag has no meaning in JSON; remove or quote it",
    ),
    (": \\u", " is not \\u and four digits", ": \\u is not followed by four digits"),
    ("invalid type: ", ", expected ", "invalid type, expected "),
    ("invalid value: ", ", expected ", "invalid value, expected "),
    (" if it means ", ", or --decimal", " if its point separates thousands, or --decimal"),
];
/// What follows a number of a table, which follows its place.
const AFTER_NUMBERS: [&str; 2] = [" is ambiguous; ", " stays text; "];

pub(super) fn without_values(message: String) -> String {
    let message = QUOTES.iter().fold(message, |message, (before, after, replacement)| {
        let parts = message.split_once(*before).and_then(|(start, rest)| {
            Some(format!("{start}{replacement}{}", rest.rsplit_once(*after)?.1))
        });
        parts.unwrap_or(message)
    });
    let without_number = AFTER_NUMBERS.iter().find_map(|after| {
        let (start, end) = message.rsplit_once(*after)?;
        Some(format!("{}: the number{after}{end}", start.rsplit_once(": ")?.0))
    });
    without_number.unwrap_or(message)
}
