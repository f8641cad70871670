//! Numbers in tables. Spreadsheets write them by the rules of their language, so `1.200` is either 1.2 or 1200.

use std::net::Ipv4Addr;

use crate::diagnostic::{Diagnostic, Remedy};

/// Separators of thousands that go with either decimal mark. Plain spaces are left out, since telephone numbers have them.
const SEPARATORS: [char; 4] = ['\u{a0}', '\u{202f}', '\'', '’'];

kvs_types::named! {
    /// The mark before the fraction of a number. The other one separates thousands.
    Decimal {
        /// 1,200.5
        Point = "point",
        /// 1.200,5
        Comma = "comma",
    }
}

impl Decimal {
    /// A number in this notation as JSON, with the same digits.
    pub(super) fn number(self, text: &str) -> Option<String> {
        let (mark, separator) = if self == Self::Point { ('.', ',') } else { (',', '.') };
        let separator = text.chars().find(|c| SEPARATORS.contains(c)).unwrap_or(separator);
        let (sign, digits) = text.strip_prefix('-').map_or(("", text), |digits| ("-", digits));
        let (whole, fraction) = match digits.split_once(mark) {
            Some((whole, fraction)) if is_digits(fraction) => (whole, format!(".{fraction}")),
            Some(_) => return None,
            None => (digits, String::new()),
        };
        let mut groups = whole.split(separator);
        let first = groups.next()?;
        let is_grouped =
            first.len() <= 3 && groups.all(|group| group.len() == 3 && is_digits(group));
        let is_number = is_digits(first)
            && (first == whole || is_grouped)
            && (whole == "0" || !whole.starts_with('0'))
            && text.parse::<Ipv4Addr>().is_err();
        is_number.then(|| format!("{sign}{}{fraction}", whole.replace(separator, "")))
    }

    /// The notation of a column, if some of its cells fit only that one, and none fits only the other.
    pub(super) fn of_column<'a>(cells: impl Iterator<Item = &'a str>) -> Option<Self> {
        let only = |cell| match Self::ALL.map(|decimal| decimal.number(cell).is_some()) {
            [true, false] => Some(Self::Point),
            [false, true] => Some(Self::Comma),
            _ => None,
        };
        let mut found = cells.filter_map(only);
        let first = found.next()?;
        found.all(|other| other == first).then_some(first)
    }
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// What a cell is stored as.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Cell {
    /// The rules for all untyped text apply.
    Plain,
    /// The JSON of a number.
    Number(String),
    Text,
    /// Text that would be a number in a notation that the user has not named.
    NumberAsText,
}

/// Decides on a cell of the column or key `name`. The user has `given` a notation, or the file has `shown` one.
pub(super) fn classify(
    name: &str,
    text: &str,
    given: Option<Decimal>,
    shown: Option<Decimal>,
) -> Result<Cell, Diagnostic> {
    if !text.contains(['.', ',']) && !text.contains(SEPARATORS) {
        return Ok(Cell::Plain);
    }
    let [point, comma] = Decimal::ALL.map(|decimal| decimal.number(text));
    if point.is_none() && comma.is_none() {
        return Ok(Cell::Plain);
    }
    // As a number, version 1.10 would be version 1.1.
    if is_version(name) {
        return Ok(Cell::Text);
    }
    if let Some(given) = given {
        return Ok(given.number(text).map_or(Cell::Text, Cell::Number));
    }
    match (point, comma) {
        (Some(point), _) if point != text => Ok(Cell::NumberAsText),
        (Some(_), Some(_)) if shown != Some(Decimal::Point) => {
            Err(Diagnostic::new("the number is ambiguous")
                .with_value(text)
                .with_remedy(Remedy::AmbiguousDecimal))
        }
        (Some(_), _) => Ok(Cell::Plain),
        (None, _) => Ok(Cell::NumberAsText),
    }
}

fn is_version(name: &str) -> bool {
    let last = name.rsplit(|c: char| !c.is_alphanumeric()).next().unwrap_or_default();
    last.ends_with("Version")
        || ["version", "release", "firmware"].iter().any(|word| last.eq_ignore_ascii_case(word))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_number_is_json_with_the_same_digits(text in "-?[01.,]{0,9}") {
            let digits = |text: &str| text.replace(['.', ','], "");
            for json in Decimal::ALL.iter().filter_map(|decimal| decimal.number(&text)) {
                prop_assert!(serde_json::from_str::<f64>(&json).is_ok(), "{}", json);
                prop_assert_eq!(digits(&json), digits(&text));
            }
        }
    }
}
