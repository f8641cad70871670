//! Schedules of five cron fields in UTC.
//!
//! The calendar is jiff's. The fields are parsed here, because each cron library would change the meaning of schedules
//! that are in use:
//!
//! - `croner` 5 runs `0 0 */2 * sat` on odd days and on Saturdays instead of on odd Saturdays, and reads `0-sun` as every
//!   day. Its errors name neither the field nor the number that is out of range.
//! - `cronexpr` 1 searches only four years ahead, and makes jiff read time zones from the file system.
//! - `jiff-cron` 0.3 counts the days of the week from 1, and always requires both the date and the weekday to match.

use std::{fmt, ops::RangeInclusive, str::FromStr};

use jiff::{Timestamp, civil::Date, tz::Offset};

const MINUTE: u64 = 60_000;
const MINUTES_OF_DAY: u64 = 24 * 60;

/// The maximum days until a date: there are eight years between two leap days around most centuries.
const MAX_DAYS: u64 = 8 * 366;

/// Repeating times: minute, hour, day of the month, month and day of the week, in UTC.
///
/// Each field is `*`, a number or a range `a-b`, optionally with a step `/n`, or a list of these with commas. Months and days
/// of the week can be English abbreviations; Sunday is 0 and 7. If both days are restricted, one of them must match, as in
/// cron.
#[derive(Clone, PartialEq, Eq)]
pub struct Schedule {
    text: String,
    minutes: Field,
    hours: Field,
    days: Field,
    months: Field,
    weekdays: Field,
}

/// Why a text is not a schedule.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ScheduleError {
    /// There are not five fields.
    #[error(
        "write five fields, such as `0 3 * * *`: minute, hour, day of the month, month, day of \
         the week"
    )]
    Fields,
    /// A part of a field is out of range, or not a number.
    #[error("{text} is not a {what}: {least} to {most} is allowed")]
    Part {
        /// The invalid part.
        text: String,
        /// The name of the field.
        what: &'static str,
        /// The minimum.
        least: u8,
        /// The maximum.
        most: u8,
    },
    /// A range that ends before it begins.
    #[error("{0} ends before it begins")]
    Backwards(String),
    /// A step is not a number from 1.
    #[error("{0} is not a step: write a whole number from 1")]
    Step(String),
    /// No month has the day.
    #[error("no month has such a day")]
    Never,
}

/// The allowed numbers of a field, as bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Field {
    bits: u64,
    /// Whether it begins with `*`. Days are then not restricted by it.
    any: bool,
}

/// The allowed content of a field.
struct Kind {
    what: &'static str,
    range: RangeInclusive<u8>,
    names: &'static [&'static str],
}

const MONTHS: &[&str] =
    &["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];
const WEEKDAYS: &[&str] = &["sun", "mon", "tue", "wed", "thu", "fri", "sat"];

const KINDS: [Kind; 5] = [
    Kind { what: "minute", range: 0..=59, names: &[] },
    Kind { what: "hour", range: 0..=23, names: &[] },
    Kind { what: "day of the month", range: 1..=31, names: &[] },
    Kind { what: "month", range: 1..=12, names: MONTHS },
    Kind { what: "day of the week", range: 0..=7, names: WEEKDAYS },
];

impl Schedule {
    /// The first scheduled minute that begins after `millis`, both in Unix milliseconds. `None` after the year 9999.
    pub fn next_after(&self, millis: u64) -> Option<u64> {
        let minute = (millis / MINUTE).checked_add(1)?;
        let (today, from) = (minute / MINUTES_OF_DAY, minute % MINUTES_OF_DAY);
        let days = today..today.checked_add(MAX_DAYS)?;
        let minutes = days.filter(|day| self.is_on(*day)).find_map(|day| {
            let first = if day == today { from } else { 0 };
            let minute = (first..MINUTES_OF_DAY).find(|minute| self.is_at(*minute))?;
            Some(day * MINUTES_OF_DAY + minute)
        });
        minutes?.checked_mul(MINUTE)
    }

    fn is_at(&self, minute_of_day: u64) -> bool {
        self.hours.allows(minute_of_day / 60) && self.minutes.allows(minute_of_day % 60)
    }

    fn is_on(&self, day: u64) -> bool {
        let Some(date) = date_of(day) else { return false };
        let allows = |field: Field, number: i8| field.allows(number.unsigned_abs().into());
        let by_date = allows(self.days, date.day());
        let by_weekday = allows(self.weekdays, date.weekday().to_sunday_zero_offset());
        let either = !self.days.any && !self.weekdays.any;
        let by_day = if either { by_date || by_weekday } else { by_date && by_weekday };
        allows(self.months, date.month()) && by_day
    }
}

/// The date of a day counted from 1 January 1970.
fn date_of(day: u64) -> Option<Date> {
    let millis = i64::try_from(day.checked_mul(MINUTES_OF_DAY * MINUTE)?).ok()?;
    Some(Offset::UTC.to_datetime(Timestamp::from_millisecond(millis).ok()?).date())
}

impl FromStr for Schedule {
    type Err = ScheduleError;

    fn from_str(text: &str) -> Result<Self, ScheduleError> {
        let fields: Vec<&str> = text.split_whitespace().collect();
        let fields: [&str; 5] = fields.try_into().map_err(|_other| ScheduleError::Fields)?;
        let field = |at: usize| Field::read(fields[at], &KINDS[at]);
        let mut weekdays = field(4)?;
        weekdays.bits |= weekdays.bits >> 7 & 1;
        let schedule = Self {
            text: fields.join(" "),
            minutes: field(0)?,
            hours: field(1)?,
            days: field(2)?,
            months: field(3)?,
            weekdays,
        };
        schedule.next_after(0).ok_or(ScheduleError::Never)?;
        Ok(schedule)
    }
}

impl Field {
    const fn allows(self, number: u64) -> bool {
        self.bits >> number & 1 == 1
    }

    fn read(text: &str, kind: &Kind) -> Result<Self, ScheduleError> {
        let bits =
            text.split(',').try_fold(0, |all, part| kind.part(part).map(|bits| all | bits))?;
        Ok(Self { bits, any: text.starts_with('*') })
    }
}

impl Kind {
    /// Parses `*`, `n` or `a-b`, optionally with `/step`.
    fn part(&self, text: &str) -> Result<u64, ScheduleError> {
        let (range, step) = match text.split_once('/') {
            Some((range, step)) => (range, Some(read_step(step)?)),
            None => (text, None),
        };
        let (first, last) = match range.split_once('-') {
            None if range == "*" => (*self.range.start(), *self.range.end()),
            None => {
                let first = self.number(range)?;
                (first, if step.is_some() { *self.range.end() } else { first })
            }
            Some((first, last)) => (self.number(first)?, self.number(last)?),
        };
        if first > last {
            return Err(ScheduleError::Backwards(text.to_owned()));
        }
        let numbers = (first..=last).step_by(step.unwrap_or(1));
        Ok(numbers.fold(0, |bits, number| bits | 1 << number))
    }

    fn number(&self, text: &str) -> Result<u8, ScheduleError> {
        let named = self.names.iter().position(|name| text.eq_ignore_ascii_case(name));
        let named = named.and_then(|at| u8::try_from(at).ok()).map(|at| at + self.range.start());
        named.or_else(|| digits(text)).filter(|number| self.range.contains(number)).ok_or_else(
            || ScheduleError::Part {
                text: text.to_owned(),
                what: self.what,
                least: *self.range.start(),
                most: *self.range.end(),
            },
        )
    }
}

fn read_step(text: &str) -> Result<usize, ScheduleError> {
    let step = digits(text).filter(|step| *step > 0);
    step.map(usize::from).ok_or_else(|| ScheduleError::Step(text.to_owned()))
}

/// Refuses signs, which parsing a number would accept.
fn digits(text: &str) -> Option<u8> {
    if text.bytes().all(|byte| byte.is_ascii_digit()) { text.parse().ok() } else { None }
}

impl fmt::Display for Schedule {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.text)
    }
}

impl fmt::Debug for Schedule {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Schedule({})", self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: u64 = 24 * 60 * MINUTE;
    /// Tuesday, 14 November 2023, 22:13:20 UTC.
    const NOW: u64 = 1_700_000_000_000;
    /// The midnight before.
    const TODAY: u64 = NOW / DAY * DAY;

    fn schedule(text: &str) -> Schedule {
        text.parse().unwrap_or_else(|error| panic!("{text}: {error}"))
    }

    /// Days from the 14th of November and minutes of the day of the next time after now.
    fn check(text: &str, days: u64, hour: u64, minute: u64) {
        let next = schedule(text).next_after(NOW);
        assert_eq!(next, Some(TODAY + days * DAY + (hour * 60 + minute) * MINUTE), "{text}");
    }

    #[test]
    fn the_next_time_is_the_first_that_all_fields_allow() {
        check("* * * * *", 0, 22, 14);
        check("0 3 * * *", 1, 3, 0);
        check("*/15 * * * *", 0, 22, 15);
        check("13 22 * * *", 1, 22, 13);
        check("5/20 * * * *", 0, 22, 25);
        check("0 23 * * *", 0, 23, 0);
        check("0 0 * * sun", 5, 0, 0);
        check("0 0 * * 7", 5, 0, 0);
        check("0 0 * * 0-sun", 5, 0, 0);
        check("30 1-3,22 * * Mon-Fri", 0, 22, 30);
        check("0 0 1 * *", 17, 0, 0);
        check("0 0 1 jan *", 48, 0, 0);
        // 29 February 2024, and of 2096 the next is in 2104.
        check("0 0 29 2 *", 107, 0, 0);
        let end_of_2096 = 4_007_836_800_000;
        assert_eq!(schedule("0 0 29 2 *").next_after(end_of_2096), Some(4_233_686_400_000));
    }

    #[test]
    fn of_two_restricted_days_either_is_enough() {
        check("0 0 1 * sat", 4, 0, 0);
        check("0 0 15 * sat", 1, 0, 0);
        // A star with a step restricts nothing by itself: the first odd Saturday is the 25th.
        check("0 0 */2 * sat", 11, 0, 0);
    }

    #[test]
    fn a_time_is_never_the_present_minute_and_steps_through_all() {
        let schedule = schedule("*/30 */12 * * *");
        let mut at = TODAY;
        for expected in [30, 720, 750, 1_440] {
            at = schedule.next_after(at).unwrap();
            assert_eq!(at, TODAY + expected * MINUTE);
        }
    }

    #[test]
    fn dates_are_those_of_the_calendar() {
        let lengths = |leap| [31, 28 + leap, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
        let mut day = 0;
        for year in 1970..2110 {
            let leap = i8::from(year % 4 == 0 && (year % 100 != 0 || year % 400 == 0));
            for (month, length) in (1..).zip(lengths(leap)) {
                for date in 1..=length {
                    assert_eq!(date_of(day), Some(jiff::civil::date(year, month, date)));
                    day += 1;
                }
            }
        }
    }

    #[test]
    fn bounds_are_taken_and_one_beyond_is_refused() {
        for text in ["0 0 1 1 0", "59 23 31 12 7", "0-59/59 0 * * *", "0 0 31 1,2 *"] {
            schedule(text);
        }
        for text in [
            "60 * * * *",
            "* 24 * * *",
            "* * 0 * *",
            "* * 32 * *",
            "* * * 0 *",
            "* * * 13 *",
            "* * * * 8",
            "* * * *",
            "* * * * * *",
            "",
            "-1 * * * *",
            "+1 * * * *",
            "*/0 * * * *",
            "5-1 * * * *",
            "1- * * * *",
            ", * * * *",
            "a * * * *",
            "* * * foo *",
            "0 0 30 2 *",
            "0 0 31 4,6,9,11 *",
            "@daily",
            "*/256 * * * *",
            "1/ * * * *",
        ] {
            assert!(text.parse::<Schedule>().is_err(), "{text}");
        }
    }

    #[test]
    fn the_end_of_time_has_no_next() {
        assert_eq!(schedule("* * * * *").next_after(u64::MAX), None);
    }
}
