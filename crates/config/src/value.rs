//! Parses the values of settings, and converts them back to text.

use std::{fmt::Display, net::IpAddr, path::PathBuf};

use crate::{
    error::Reason,
    quantity::{Duration, Size},
};

/// A value from any source, before it is parsed as the type of its setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Raw {
    /// Nothing after the colon, `null`, or an empty environment variable.
    Nothing,
    Text(String),
    List(Vec<String>),
    /// A list of mappings from names to texts.
    Rows(Vec<Vec<(String, String)>>),
    /// A mapping, which no setting has as its value.
    Map,
}

impl Raw {
    pub(crate) fn shown(value: &impl Display) -> Self {
        Self::Text(value.to_string())
    }

    pub(crate) fn text(&self) -> Result<&str, Reason> {
        match self {
            Self::Text(text) => Ok(text),
            Self::Nothing => Err(Reason::NoValue),
            Self::List(_) | Self::Rows(_) | Self::Map => Err(Reason::NotOneValue),
        }
    }

    pub(crate) fn to_yaml(&self) -> String {
        match self {
            Self::Nothing | Self::Map => String::new(),
            Self::Text(text) => quoted(text),
            Self::List(items) => {
                let items: Vec<_> = items.iter().map(|item| quoted(item)).collect();
                format!("[{}]", items.join(", "))
            }
            Self::Rows(rows) => {
                let rows: Vec<_> = rows.iter().map(|row| flow(row)).collect();
                format!("[{}]", rows.join(", "))
            }
        }
    }
}

/// A mapping on one line. JSON is YAML.
fn flow(row: &[(String, String)]) -> String {
    let member = |(name, text): &(String, String)| {
        format!("{name}: {}", serde_json::Value::from(text.as_str()))
    };
    format!("{{{}}}", row.iter().map(member).collect::<Vec<_>>().join(", "))
}

/// Quotes texts that YAML could interpret otherwise. JSON strings are valid YAML.
fn quoted(text: &str) -> String {
    let plain = |c: char| c.is_ascii_alphanumeric() || "._/:-".contains(c);
    let begins = text.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '/' || c == '.');
    if begins && text.chars().all(plain) && !text.ends_with(':') {
        text.to_owned()
    } else {
        serde_json::Value::from(text).to_string()
    }
}

/// The allowed values of a setting. Ranges include both ends.
#[derive(Clone, Debug)]
pub(crate) enum Bounds<B: 'static> {
    Any,
    Between(B, B),
    OneOf(&'static [B]),
}

pub(crate) const fn between<B: Copy>(least: B, most: B) -> Bounds<B> {
    Bounds::Between(least, most)
}

pub(crate) const fn one_of<B>(allowed: &'static [B]) -> Bounds<B> {
    Bounds::OneOf(allowed)
}

impl<B: PartialOrd + Display> Bounds<B> {
    fn check(&self, value: &B) -> Result<(), Reason> {
        let allowed = match self {
            Self::Any => true,
            Self::Between(least, most) => least <= value && value <= most,
            Self::OneOf(allowed) => allowed.contains(value),
        };
        if allowed { Ok(()) } else { Err(self.refuse(value)) }
    }

    fn refuse(&self, value: &impl Display) -> Reason {
        let allowed = self.describe().unwrap_or_default();
        Reason::OutOfRange { value: value.to_string(), allowed, optional: false }
    }

    /// Such as `1 to 65535` or `65536 or 1048576`. `None` if all values are allowed.
    pub(crate) fn describe(&self) -> Option<String> {
        match self {
            Self::Any => None,
            Self::Between(least, most) => Some(format!("{least} to {most}")),
            Self::OneOf(allowed) => {
                let words: Vec<_> = allowed.iter().map(ToString::to_string).collect();
                Some(words.join(" or "))
            }
        }
    }
}

/// A type of settings.
pub(crate) trait Setting: Sized {
    /// The type of the ends of a range.
    type Bound: PartialOrd + Display;

    /// The allowed words, for an enum.
    const CHOICES: &'static [&'static str] = &[];

    fn read(raw: &Raw, bounds: &Bounds<Self::Bound>) -> Result<Self, Reason>;

    fn raw(&self) -> Raw;

    /// Calls `change` with each path in the value.
    fn change_paths(&mut self, _change: &mut dyn FnMut(&mut PathBuf)) {}
}

macro_rules! quantity_setting {
    ($($type:ty),+) => { $(
        impl Setting for $type {
            type Bound = Self;

            fn read(raw: &Raw, bounds: &Bounds<Self>) -> Result<Self, Reason> {
                let value = raw.text()?.parse()?;
                bounds.check(&value)?;
                Ok(value)
            }

            fn raw(&self) -> Raw {
                Raw::shown(self)
            }
        }
    )+ };
}

quantity_setting!(Duration, Size);

/// Checks the range before the conversion to the smaller type, so that the error for port 70000 names the range.
macro_rules! number_setting {
    ($($type:ty),+) => { $(
        impl Setting for $type {
            type Bound = u64;

            fn read(raw: &Raw, bounds: &Bounds<u64>) -> Result<Self, Reason> {
                let text = raw.text()?;
                let number = whole_number(text, bounds)?;
                bounds.check(&number)?;
                Self::try_from(number).ok().ok_or_else(|| bounds.refuse(&text))
            }

            fn raw(&self) -> Raw {
                Raw::shown(self)
            }
        }
    )+ };
}

number_setting!(u16, u32, i32, usize);

fn whole_number(text: &str, bounds: &Bounds<u64>) -> Result<u64, Reason> {
    let digits = !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    if !digits {
        return Err(Reason::not_a("whole number", text, bounds.describe()));
    }
    text.parse().ok().ok_or_else(|| bounds.refuse(&text))
}

impl Setting for bool {
    type Bound = u64;
    fn read(raw: &Raw, _: &Bounds<u64>) -> Result<Self, Reason> {
        match raw.text()? {
            // The forms of YAML.
            "true" | "True" | "TRUE" => Ok(true),
            "false" | "False" | "FALSE" => Ok(false),
            other => Err(Reason::not_a_choice(other, &["true", "false"])),
        }
    }

    fn raw(&self) -> Raw {
        Raw::shown(self)
    }
}

impl Setting for IpAddr {
    type Bound = u64;

    fn read(raw: &Raw, _: &Bounds<u64>) -> Result<Self, Reason> {
        let text = raw.text()?;
        let example = || Some("such as 127.0.0.1, 0.0.0.0 or ::".to_owned());
        text.parse().ok().ok_or_else(|| Reason::not_a("numeric IP address", text, example()))
    }

    fn raw(&self) -> Raw {
        Raw::shown(self)
    }
}

impl Setting for String {
    type Bound = u64;

    fn read(raw: &Raw, _: &Bounds<u64>) -> Result<Self, Reason> {
        raw.text().map(str::to_owned)
    }

    fn raw(&self) -> Raw {
        Raw::Text(self.clone())
    }
}

impl Setting for PathBuf {
    type Bound = u64;

    fn read(raw: &Raw, _: &Bounds<u64>) -> Result<Self, Reason> {
        raw.text().map(Self::from)
    }

    fn raw(&self) -> Raw {
        Raw::shown(&self.display())
    }

    fn change_paths(&mut self, change: &mut dyn FnMut(&mut PathBuf)) {
        change(self);
    }
}

impl<T: Setting> Setting for Option<T> {
    type Bound = T::Bound;
    const CHOICES: &'static [&'static str] = T::CHOICES;

    fn read(raw: &Raw, bounds: &Bounds<T::Bound>) -> Result<Self, Reason> {
        match raw {
            Raw::Nothing => Ok(None),
            some => T::read(some, bounds).map(Some).map_err(Reason::or_none),
        }
    }

    fn raw(&self) -> Raw {
        self.as_ref().map_or(Raw::Nothing, T::raw)
    }

    fn change_paths(&mut self, change: &mut dyn FnMut(&mut PathBuf)) {
        if let Some(value) = self {
            value.change_paths(change);
        }
    }
}

/// In variables and options, a list is separated by commas.
impl Setting for Vec<String> {
    type Bound = u64;

    fn read(raw: &Raw, _: &Bounds<u64>) -> Result<Self, Reason> {
        match raw {
            Raw::Nothing => Ok(Self::new()),
            Raw::List(items) => Ok(items.clone()),
            Raw::Text(text) => Ok(text.split(',').map(|item| item.trim().to_owned()).collect()),
            Raw::Rows(_) | Raw::Map => Err(Reason::NotAList),
        }
    }

    fn raw(&self) -> Raw {
        Raw::List(self.clone())
    }
}
