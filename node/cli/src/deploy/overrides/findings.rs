//! The ways in which an override can miss, and what its author is told.

use kvs_formats::diagnostic::Diagnostic;
use kvs_system::text::escaped;

use crate::deploy::target::FileValue;
use crate::deploy::violations::locate;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mistake {
    /// A whole document is a text or a list, although that of another layer is a map.
    Document,
    /// Text such as `port:5` replaces a map with that field.
    MissingSpace,
    /// A map replaces a value or the reverse, where Spring and .NET keep both.
    Shape,
    /// One layer has a name with dots, and the other nested maps.
    Dots,
    /// Spring takes what comes last in the merged document, and that is of an earlier layer, or of its `.properties` file.
    Defeat { is_property: bool },
    /// The names are the same only to Spring, .NET or Dynaconf.
    Spelling,
    /// Spring replaces a list as a whole, even if its items are written as `hosts[0]`.
    ListItem,
    /// A null removes a field, where Spring, .NET and node-config keep it without a value.
    Removal,
    /// .NET merges lists by index.
    List,
}

impl Mistake {
    /// Whether it is almost surely not meant.
    pub(super) const fn is_refused(self) -> bool {
        matches!(self, Self::Document | Self::MissingSpace | Self::Defeat { .. })
    }
}

pub(super) struct Finding<'a> {
    pub(super) mistake: Mistake,
    /// The setting that is to be corrected, and the one that it conflicts with.
    pub(super) settings: [Setting<'a>; 2],
}

pub(super) struct Setting<'a> {
    pub(super) entry: &'a FileValue,
    /// The segments of its key, and then its fields.
    pub(super) path: Vec<String>,
}

impl Finding<'_> {
    pub(super) fn describe(&self) -> Diagnostic {
        let [own, other] = &self.settings;
        let (name, other_name) = (own.name(), other.name());
        let place = match other.line() {
            0 => other.entry.file.clone(),
            line => format!("{}:{line}", other.entry.file),
        };
        let cause = match self.mistake {
            Mistake::Document => format!(
                "it is not a map, unlike {place}, so one of them would be lost; write fields as `name: value`, with the space"
            ),
            Mistake::MissingSpace => format!(
                "a text would replace the map {name} of {place}; write its field as `name: value`, with the space"
            ),
            Mistake::Shape => format!(
                "{name} is a map in only one of this layer and {place}, so it replaces that, whereas Spring and .NET keep both"
            ),
            Mistake::Dots => format!(
                "{name} is nested differently in {place}, so both settings stay; write the dots and maps alike in both layers"
            ),
            Mistake::Defeat { is_property: false } => format!(
                "{name} does not override the same setting in {place}, whose value Spring would take; write the dots and \
                 maps alike in both layers"
            ),
            Mistake::Defeat { is_property: true } => format!(
                "{name} does not override the same setting in {place}, since Spring would prefer a .properties file of any \
                 layer; move that setting into a YAML file"
            ),
            Mistake::Spelling => format!(
                "{name} does not override {other_name} of {place}, as it does for Spring, .NET or Dynaconf; spell both alike"
            ),
            Mistake::ListItem => format!(
                "{name} leaves {other_name} of {place} in place, whereas Spring replaces the whole list; write the same \
                 items in both layers, or a list in YAML"
            ),
            Mistake::Removal => format!(
                "{name} has no value, which removes it from {place}, whereas Spring, .NET and node-config keep the field; \
                 if it is meant to be empty, write \"\""
            ),
            Mistake::List => format!(
                "{name} replaces the whole list of {place}, whereas .NET merges lists by index; write all items here"
            ),
        };
        Diagnostic::new(escaped(&cause).to_string()).in_file(&own.entry.file).at_line(own.line())
    }
}

impl Setting<'_> {
    /// Returns the setting's path within its document. The path is empty for an entry of a `.properties` file.
    fn fields(&self) -> &[String] {
        let above = self.entry.document().map_or(usize::MAX, |key| key.split('/').count());
        self.path.get(above..).unwrap_or_default()
    }

    fn name(&self) -> String {
        match self.fields() {
            [] => self.path.last().cloned().unwrap_or_default(),
            fields => fields.join("."),
        }
    }

    /// Returns the setting's line number, or 0 if the setting is a whole file.
    fn line(&self) -> u64 {
        let key = self.entry.document().filter(|_| !self.fields().is_empty());
        match key {
            Some(key) => locate(key, &[self.entry], self.fields()).map_or(0, |(_, it)| it as u64),
            None => self.entry.sources.last().map_or(0, |source| source.line),
        }
    }
}
