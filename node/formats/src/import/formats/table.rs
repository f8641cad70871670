//! CSV, as programs and spreadsheets write it.

mod numbers;

use std::cell::OnceCell;
use std::collections::{HashSet, VecDeque};
use std::io::{self, Read};

use csv::{ByteRecord, Reader, ReaderBuilder};
use kvs_system::text::{TextReader, escaped};
use serde_json::value::RawValue;

pub use self::numbers::Decimal;
use self::numbers::{Cell, classify};
use super::super::records::MAX_LENGTH;
use super::content::{object, quoted};
use super::{Content, Entry, Interrupted, Item, Items, Options};
use crate::diagnostic::{Diagnostic, Remedy};

const DELIMITERS: [u8; 4] = *b",;\t|";
/// The bytes at the start in which the delimiter and the header are searched.
const SAMPLE: usize = 64 << 10;
/// The columns with the keys, by preference, unless one is given.
const KEY_COLUMNS: [&str; 3] = ["key", "id", "name"];

pub(super) fn read<'a>(mut text: TextReader<'a>, options: &Options) -> Items<'a> {
    let sample = text.peek(SAMPLE);
    let invalid = |message: Diagnostic| -> Items<'a> {
        Box::new(std::iter::once(Ok(Item::Invalid(message))))
    };
    let layout = match Layout::find(&sample) {
        Ok(layout) => layout,
        Err(message) => return invalid(message),
    };
    let rows: Items<'a> = match Table::new(text, &layout, options) {
        Ok(table) => Box::new(table),
        Err(message) => invalid(message),
    };
    // Also before an error, since a header that was taken for a title may be its cause.
    let left_out = |name| Ok(Item::LeftOut { name, kind: "title row" });
    Box::new(layout.titles.into_iter().map(left_out).chain(rows))
}

fn reader<R: Read>(source: R, delimiter: u8) -> Reader<R> {
    ReaderBuilder::new().has_headers(false).flexible(true).delimiter(delimiter).from_reader(source)
}

/// Where the table begins: spreadsheets can have a title and empty rows above it.
#[derive(Debug)]
struct Layout {
    delimiter: u8,
    /// The rows before the header.
    skipped: usize,
    /// The first text of each of them that is not empty.
    titles: Vec<String>,
    /// The names of the columns. Those without a name are empty.
    columns: Vec<String>,
    /// Whether there is a space after each delimiter, as people write lists.
    is_spaced: bool,
    /// The notation of numbers that the first rows show, for each column.
    decimals: Vec<Option<Decimal>>,
}

impl Layout {
    fn find(sample: &[u8]) -> Result<Self, Diagnostic> {
        let filled = |row: &ByteRecord| row.iter().filter(|cell| !is_blank(cell)).count();
        let rated = DELIMITERS.into_iter().filter_map(|delimiter| {
            let rows: Vec<_> = reader(sample, delimiter).into_byte_records().flatten().collect();
            let width = rows.iter().map(filled).max().filter(|width| *width > 1)?;
            let skipped = rows.iter().position(|row| filled(row) * 2 > width)?;
            // With the wrong delimiter, the other rows have other lengths than the header.
            let even = rows.iter().filter(|row| row.len() == rows[skipped].len()).count();
            Some(((even * 1_000 / rows.len(), width), delimiter, skipped, rows))
        });
        // The first of equal ones.
        let best = rated.reduce(|best, other| if other.0 > best.0 { other } else { best });
        let (_, delimiter, skipped, rows) =
            best.ok_or("no columns found: the separator is a comma, semicolon, tab or `|`")?;
        let name = |cell: &[u8]| String::from_utf8_lossy(cell).trim().to_owned();
        let columns: Vec<_> = rows[skipped].iter().map(name).collect();
        let mut names = HashSet::new();
        if let Some(twice) = columns.iter().find(|name| !name.is_empty() && !names.insert(*name)) {
            return Err(format!("two columns have the name {}", escaped(twice)).into());
        }
        let is_spaced = rows[skipped].iter().skip(1).all(|cell| cell.starts_with(b" "));
        let title = |row: &ByteRecord| row.iter().find(|cell| !is_blank(cell)).map(name);
        let titles = rows[..skipped].iter().filter_map(title).collect();
        let decimal = |at| {
            let cells = rows.iter().skip(skipped + 1).filter_map(|row| row.get(at));
            Decimal::of_column(cells.filter_map(|cell| str::from_utf8(cell.trim_ascii()).ok()))
        };
        let decimals = (0..columns.len()).map(decimal).collect();
        Ok(Self { delimiter, skipped, titles, columns, is_spaced, decimals })
    }

    /// The notation of each column, as far as it is known. Settings in a column of values are unrelated to each other.
    fn decimals(&self, has_values: bool) -> Vec<Option<Decimal>> {
        let known = |shown: &Option<Decimal>| match shown {
            // Spreadsheets with a decimal comma use another delimiter by default.
            _ if self.delimiter == b',' && (has_values || shown.is_none()) => Some(Decimal::Point),
            _ if has_values => None,
            _ => *shown,
        };
        self.decimals.iter().map(known).collect()
    }

    fn key_column(&self, given: Option<&str>) -> Result<usize, Diagnostic> {
        let find =
            |wanted: &str| self.columns.iter().position(|name| name.eq_ignore_ascii_case(wanted));
        let names = || {
            let names: Vec<_> = self.columns.iter().filter(|name| !name.is_empty()).collect();
            let names = names.into_iter().map(|name| escaped(name).to_string()).collect::<Vec<_>>();
            names.join(", ")
        };
        match given {
            Some(given) => find(given).ok_or_else(|| {
                format!("no column is named {}; there are {}", given, names()).into()
            }),
            None => KEY_COLUMNS.into_iter().find_map(find).ok_or_else(|| {
                Diagnostic::new(format!(
                    "none of the columns {} is known to have the keys",
                    names()
                ))
                .with_remedy(Remedy::KeyColumn(escaped(&self.columns[0]).to_string()))
            }),
        }
    }
}

fn is_blank(cell: &[u8]) -> bool {
    cell.trim_ascii().is_empty()
}

struct Table<'a> {
    rows: Reader<Recorded<'a>>,
    delimiter: u8,
    columns: Vec<String>,
    key: usize,
    /// The column with the values, if there is no other.
    value: Option<usize>,
    is_spaced: bool,
    /// The notation of numbers that the user has named.
    decimal: Option<Decimal>,
    /// The notation that the file shows, for each column.
    decimals: Vec<Option<Decimal>>,
    /// About the first number that stays text. It is taken once it is due.
    note: OnceCell<Option<Diagnostic>>,
}

impl<'a> Table<'a> {
    fn new(text: TextReader<'a>, layout: &Layout, options: &Options) -> Result<Self, Diagnostic> {
        let key = layout.key_column(options.key_column.as_deref())?;
        let columns = layout.columns.clone();
        let mut others = (0..columns.len()).filter(|at| *at != key && !columns[*at].is_empty());
        let is_value = |at: &usize| columns[*at].eq_ignore_ascii_case("value");
        let value = others.next().filter(is_value).filter(|_| others.next().is_none());
        let mut rows =
            reader(Recorded { text, bytes: VecDeque::new(), start: 0 }, layout.delimiter);
        for _ in 0..=layout.skipped {
            rows.read_byte_record(&mut ByteRecord::new()).map_err(|error| error.to_string())?;
        }
        let Layout { delimiter, is_spaced, .. } = *layout;
        let decimals = layout.decimals(value.is_some());
        let (decimal, note) = (options.decimal, OnceCell::new());
        let mut table =
            Self { rows, delimiter, columns, key, value, is_spaced, decimal, decimals, note };
        table.take_row().for_each(drop);
        Ok(table)
    }

    /// The bytes that were parsed since the last call.
    fn take_row(&mut self) -> impl Iterator<Item = u8> {
        let end = self.rows.position().byte();
        let Recorded { bytes, start, .. } = self.rows.get_mut();
        let length = usize::try_from(end - std::mem::replace(start, end)).unwrap_or(usize::MAX);
        bytes.drain(..length.min(bytes.len()))
    }

    fn entry(&self, row: &ByteRecord, line: u64) -> Result<Option<Entry>, Diagnostic> {
        if row.iter().all(is_blank) {
            return Ok(None);
        }
        self.rows.get_ref().text.text(row.as_slice(), line)?;
        let cell = |at: usize| {
            let text = std::str::from_utf8(row.get(at).unwrap_or_default()).unwrap_or_default();
            text.strip_prefix(' ').filter(|_| self.is_spaced).unwrap_or(text)
        };
        let invalid = |cause: String| Err(Diagnostic::new(cause).at_line(line));
        let is_extra = |at: &usize| self.columns.get(*at).is_none_or(String::is_empty);
        let extra = (0..row.len()).filter(is_extra).find(|at| !cell(*at).trim().is_empty());
        if let Some(extra) = extra {
            let column = extra + 1;
            return invalid(format!("column {column} has a value, but no name in the header"));
        }
        if let Some(missing) = self
            .columns
            .get(row.len()..)
            .and_then(|names| names.iter().find(|name| !name.is_empty()))
        {
            return invalid(format!("the row ends before the column {}", escaped(missing)));
        }
        let name = cell(self.key).trim().to_owned();
        if name.is_empty() {
            return invalid(format!("the key in column {} is empty", self.columns[self.key]));
        }
        let content = match self.value {
            Some(value) => self.content(line, value, &name, cell(value))?,
            None => self.object(line, cell)?,
        };
        Ok(Some(Entry::new(line, name, content)))
    }

    /// The content of a cell in the column `at`. `name` is that of the column, or the key of a single value.
    fn content(&self, line: u64, at: usize, name: &str, text: &str) -> Result<Content, Diagnostic> {
        let shown = self.decimals.get(at).copied().flatten();
        let placed = |diagnostic: Diagnostic| diagnostic.at_line(line).at_column(at + 1);
        let cell = classify(name, text, self.decimal, shown);
        Ok(match cell.map_err(placed)? {
            Cell::Plain => Content::text(text),
            Cell::Number(json) => Content::text(json),
            Cell::Text => Content::Text(text.to_owned()),
            Cell::NumberAsText => {
                let note = || Diagnostic::new("the number stays text").with_value(text);
                self.note.get_or_init(|| Some(placed(note().with_remedy(Remedy::Decimal))));
                Content::Text(text.to_owned())
            }
        })
    }

    /// All cells but the key. Numbers, `true` and `false` stay as they are, and all else is text.
    fn object<'b>(
        &self,
        line: u64,
        cell: impl Fn(usize) -> &'b str,
    ) -> Result<Content, Diagnostic> {
        let named = self
            .columns
            .iter()
            .enumerate()
            .filter(|(at, name)| *at != self.key && !name.is_empty());
        let members = named.map(|(at, name)| {
            let text = cell(at);
            let is_typed =
                text.starts_with(['-', 't', 'f']) || text.starts_with(|c: char| c.is_ascii_digit());
            Ok(match self.content(line, at, name, text)? {
                Content::Json(json) if is_typed => (name, json.get().to_owned()),
                _ => (name, quoted(text)),
            })
        });
        let json = object(members.collect::<Result<Vec<_>, Diagnostic>>()?);
        Ok(RawValue::from_string(json.clone()).map_or(Content::Text(json), Content::Json))
    }
}

impl Iterator for Table<'_> {
    type Item = Result<Item, Interrupted>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(note) = self.note.get_mut().and_then(Option::take) {
            return Some(Ok(Item::Note(note)));
        }
        let mut row = ByteRecord::new();
        loop {
            let line = self.rows.position().line();
            match self.rows.read_byte_record(&mut row) {
                Ok(false) => return None,
                Ok(true) => {}
                Err(error) => {
                    let error = match error.into_kind() {
                        csv::ErrorKind::Io(error) => error,
                        other => io::Error::other(format!("{other:?}")),
                    };
                    return Some(Err(Interrupted { line, error }));
                }
            }
            let line = row.position().map_or(line, csv::Position::line);
            let delimiter = self.delimiter;
            if let Err(reason) = check_quotes(self.take_row(), delimiter) {
                return Some(Ok(Item::Invalid(Diagnostic::new(reason).at_line(line))));
            }
            match self.entry(&row, line) {
                Ok(None) => {}
                Ok(Some(entry)) => return Some(Ok(Item::Entry(entry))),
                Err(message) => return Some(Ok(Item::Invalid(message))),
            }
        }
    }
}

/// Refuses what the parser accepts by dropping quotation marks, or by joining rows. A mark within a cell that does not begin
/// with one is text, as in `27"`.
fn check_quotes(row: impl Iterator<Item = u8>, delimiter: u8) -> Result<(), &'static str> {
    #[derive(Clone, Copy, PartialEq)]
    enum Cell {
        Empty,
        Plain,
        Open,
        Closed,
        /// Spaces follow the closing mark.
        Padded,
    }
    let mut cell = Cell::Empty;
    for byte in row {
        cell = match (cell, byte) {
            (Cell::Open, b'"') => Cell::Closed,
            (Cell::Open, _) | (Cell::Empty | Cell::Closed, b'"') => Cell::Open,
            _ if [delimiter, b'\n', b'\r'].contains(&byte) => Cell::Empty,
            (Cell::Empty | Cell::Plain, _) => Cell::Plain,
            (Cell::Closed | Cell::Padded, b' ') => Cell::Padded,
            (Cell::Closed | Cell::Padded, _) => {
                return Err(
                    "text follows a closing quotation mark; within quotes, write \"\" for \"",
                );
            }
        };
    }
    if cell == Cell::Open { Err("a quotation mark in this row is not closed") } else { Ok(()) }
}

/// Keeps the bytes that were read until their row is taken. Ends with an error if they are too many: a missing quotation
/// mark could make one row of a whole file.
struct Recorded<'a> {
    text: TextReader<'a>,
    bytes: VecDeque<u8>,
    /// The position of the first of them in the text.
    start: u64,
}

impl Read for Recorded<'_> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        if self.bytes.len() > MAX_LENGTH {
            let message =
                "the row that begins here is longer than 96 MiB; a quotation mark may be missing";
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        let count = self.text.read(into)?;
        self.bytes.extend(&into[..count]);
        Ok(count)
    }
}
