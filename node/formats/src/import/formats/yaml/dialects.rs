//! What other readers of YAML make of a document. Helm, Spring and PyYAML each follow YAML 1.1 in a way of their own.

use granit_parser::{Event, ScalarStyle, Span, Tag};

use super::super::differences::{Difference, Found};
use super::{Builder, Rules, plain};

/// Line breaks in YAML 1.1 only.
const OLD_BREAKS: [char; 3] = ['\u{85}', '\u{2028}', '\u{2029}'];

pub(in super::super) fn differences(text: &str) -> Found {
    let breaks = text.lines().zip(1..).filter(|(line, _)| line.contains(OLD_BREAKS));
    let mut found: Found = breaks.map(|(_, line)| (Difference::LineBreak, line)).collect();
    let mut builder = Builder::new(text, Rules::Document, None);
    let open_line = text.rsplit('\n').next().filter(|line| !line.is_empty());
    let open_line = open_line.map(|line| line.trim_start_matches(' '));
    let mut open_block = None;
    let _error = builder.read(text, |builder, event, span| {
        let line = span.start.line() as u64;
        found.extend(of_event(builder, event).map(|difference| (difference, line)));
        if let Event::Scalar(value, style, ..) = event {
            found.extend(of_source(text, span, *style).map(|difference| (difference, line)));
            open_block = open_line.filter(|it| is_block_ending(value, *style, it)).map(|_| line);
        }
    });
    found.extend(open_block.map(|line| (Difference::OpenBlock, line)));
    found.extend(builder.late_merges.into_iter().map(|line| (Difference::MergeOrder, line)));
    found
}

/// Whether a scalar is a block that ends with this line and a line break.
fn is_block_ending(value: &str, style: ScalarStyle, line: &str) -> bool {
    matches!(style, ScalarStyle::Literal | ScalarStyle::Folded)
        && value.strip_suffix('\n').is_some_and(|value| value.ends_with(line))
}

/// For the way in which a scalar is written.
fn of_source(text: &str, span: Span, style: ScalarStyle) -> Option<Difference> {
    let range = span.byte_range()?;
    let (before, after) = (text.get(..range.start)?, text.get(range.end..)?);
    let scalar = text.get(range)?;
    match style {
        ScalarStyle::Plain => {
            let has_mark = scalar.starts_with('?') && before.trim_end().ends_with(['[', '{', ',']);
            let has_colon =
                after.strip_prefix(':').is_some_and(|it| it.starts_with([',', ']', '}']));
            (has_mark || has_colon).then_some(Difference::Indicator)
        }
        ScalarStyle::DoubleQuoted if has_empty_line_after_escape(scalar) => {
            Some(Difference::EscapedBreak)
        }
        ScalarStyle::SingleQuoted | ScalarStyle::DoubleQuoted => {
            let has_space = |line: &str| line.ends_with([' ', '\t']) && !line.trim().is_empty();
            scalar.lines().any(has_space).then_some(Difference::TrailingSpace)
        }
        _ => None,
    }
}

/// Whether a backslash escapes a line break, and an empty line follows it.
fn has_empty_line_after_escape(scalar: &str) -> bool {
    let is_escaped = |line: &str| line.bytes().rev().take_while(|&it| it == b'\\').count() % 2 == 1;
    let mut pairs = scalar.lines().zip(scalar.lines().skip(1));
    pairs.any(|(line, next)| is_escaped(line) && next.trim_matches([' ', '\t']).is_empty())
}

fn of_event(builder: &mut Builder, event: &Event<'_>) -> Option<Difference> {
    let is_name = builder.awaited_name().is_some();
    match event {
        Event::Scalar(text, style, _, Some(tag)) if !is_name => of_tagged(text, *style, tag),
        Event::Scalar(text, ScalarStyle::Plain, _, None) if !is_name => of_value(text),
        Event::Scalar(text, style, _, tag) => {
            let may_have_type = tag.as_ref().map_or(*style == ScalarStyle::Plain, |tag| {
                tag.core_suffix() != Some("str") && text != "<<"
            });
            let is_agreed = tag.is_none() && (is_text_for_all(text) || is_canonical(text));
            (may_have_type && !is_agreed).then_some(Difference::Name)
        }
        Event::Alias(id) if is_name => {
            let json = builder.anchors.get(id)?;
            (!json.starts_with('"')).then_some(Difference::Name)
        }
        _ => None,
    }
}

/// Whether every reader takes a scalar without quotation marks for this text.
pub(in super::super) fn is_text_for_all(text: &str) -> bool {
    plain(text).starts_with('"') && of_value(text).is_none()
}

/// Whether a reader that converts a name to its type, and back to text, gets the same name.
fn is_canonical(name: &str) -> bool {
    matches!(name, "true" | "false") || name.parse::<u32>().is_ok_and(|it| it.to_string() == name)
}

fn of_tagged(text: &str, style: ScalarStyle, tag: &Tag) -> Option<Difference> {
    let json = plain(text);
    let fits = match tag.core_suffix() {
        Some("str") => return None,
        Some("int") => json.parse::<i64>().is_ok(),
        Some("float") => json.parse::<f64>().is_ok() && json.contains('.'),
        Some("bool") => json.parse::<bool>().is_ok(),
        Some("null") => json == "null" && style == ScalarStyle::Plain,
        _ => is_text_for_all(text),
    };
    (!fits || of_value(text).is_some()).then_some(Difference::Tag)
}

/// For a scalar without quotation marks or a tag.
fn of_value(text: &str) -> Option<Difference> {
    match text {
        "yes" | "Yes" | "YES" | "no" | "No" | "NO" | "on" | "On" | "ON" | "off" | "Off" | "OFF" => {
            Some(Difference::OldBoolean)
        }
        "y" | "Y" | "n" | "N" => Some(Difference::Letter),
        _ if !text.starts_with(|c: char| c.is_ascii_digit() || "+-.".contains(c)) => None,
        _ if text.ends_with('.') && !plain(text).starts_with('"') => Some(Difference::FinalPoint),
        _ if !plain(text).starts_with('"') => {
            (!is_number_for_all(text)).then_some(Difference::TextAsNumber)
        }
        _ if is_number_for_some(text) => Some(Difference::NumberAsText),
        _ => is_date(text).then_some(Difference::Date),
    }
}

/// For a number of YAML 1.2. PyYAML wants a point before an exponent and a sign within it, and Helm at most 64 bits.
fn is_number_for_all(text: &str) -> bool {
    if let Some(digits) = text.strip_prefix("0x") {
        return u64::from_str_radix(digits, 16).is_ok();
    }
    let has_agreed_exponent = text.split_once(['e', 'E']).is_none_or(|(mantissa, exponent)| {
        mantissa.contains('.') && exponent.starts_with(['+', '-'])
    });
    has_agreed_exponent
        && !text.contains(['x', 'o'])
        && !text.starts_with("-.")
        && !text.starts_with("+.")
}

fn is_number_for_some(text: &str) -> bool {
    let bare = text.replace('_', "").to_ascii_lowercase();
    let unsigned = without_sign(&bare);
    let has_radix = |(prefix, radix)| {
        unsigned.strip_prefix(prefix).is_some_and(|digits| are_digits(without_sign(digits), radix))
    };
    let is_decimal = unsigned.contains(|c: char| c.is_ascii_digit()) && bare.parse::<f64>().is_ok();
    is_decimal
        || matches!(unsigned, ".inf" | ".nan")
        || [("0x", 16), ("0o", 8), ("0b", 2)].into_iter().any(has_radix)
        || is_sexagesimal(unsigned)
}

/// Such as `1:30`, which is 90.
fn is_sexagesimal(text: &str) -> bool {
    let (whole, fraction) = text.split_once('.').unzip();
    let Some((first, rest)) = whole.unwrap_or(text).split_once(':') else { return false };
    let is_place = |it: &str| are_digits(it, 10) && (it.len() == 1 || it.len() == 2 && it < "60");
    are_digits(first, 10)
        && rest.split(':').all(is_place)
        && fraction.map_or(!first.starts_with('0'), |it| it.is_empty() || are_digits(it, 10))
}

/// Such as `2024-02-09` and `2024-2-9 10:00:00`.
fn is_date(text: &str) -> bool {
    let (date, time) = text.split_once(['T', 't', ' ', '\t']).unzip();
    let is_part = |part: &str| are_digits(part, 10) && part.len() <= 2;
    let has_date = matches!(date.unwrap_or(text).splitn(4, '-').collect::<Vec<_>>()[..],
        [year, month, day] if year.len() == 4 && are_digits(year, 10) && is_part(month) && is_part(day));
    has_date
        && time.map_or(text.len() == 10, |time| {
            matches!(time.trim_start().splitn(3, ':').collect::<Vec<_>>()[..],
                [hour, minute, _] if is_part(hour) && is_part(minute))
        })
}

fn without_sign(text: &str) -> &str {
    text.strip_prefix(['+', '-']).unwrap_or(text)
}

fn are_digits(text: &str, radix: u32) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_digit(radix))
}
