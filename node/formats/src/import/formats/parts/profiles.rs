//! Which documents Spring Boot reads for some profiles. See "Activation Properties" and "Profiles" in its reference.

use std::collections::BTreeSet;
use std::iter::Peekable;

use kvs_system::text::escaped;

use super::super::content::{members, object};
use super::Document;
use crate::diagnostic::Diagnostic;

/// The names here are [`relaxed`]. The second one is that of Spring Boot before 2.4.
const CONDITIONS: [&str; 2] = ["spring.config.activate.onprofile", "spring.profiles"];
const PLATFORM: &str = "spring.config.activate.oncloudplatform";
const IMPORT: &str = "spring.config.import";
const INCLUDE: &str = "spring.profiles.include";
const GROUPS: &str = "spring.profiles.group.";
/// The profile that can be selected even if no document names it.
const DEFAULT: &str = "default";
const OPERATORS: [char; 5] = ['(', ')', '&', '|', '!'];
/// Of an expression, and of the maps that are searched for settings.
const MAX_DEPTH: usize = 32;

/// The relaxed name of a setting, and one item of its list.
type Setting = (String, String);

/// For each document, whether it applies.
pub(super) fn active(
    documents: &[Document],
    names: &[String],
    earlier: &[String],
) -> Result<Vec<bool>, Diagnostic> {
    let earlier: Vec<_> = earlier.iter().map(|json| settings(json, "", 0)).collect();
    let all: Vec<_> = documents.iter().map(|(_, json)| settings(json, "", 0)).collect();
    let mentions = |name: &str| {
        all.iter().chain(&earlier).flatten().any(|(setting, value)| {
            *setting == group(name) || is_condition(setting) && tokens(value).any(|it| it == name)
        })
    };
    if let Some(unknown) = names.iter().find(|name| *name != DEFAULT && !mentions(name)) {
        let unknown = escaped(unknown);
        let advice = "`select: default` takes those without a profile";
        return Err(format!("no document names the profile {unknown}; {advice}").into());
    }
    let general =
        all.iter().chain(&earlier).filter(|settings| conditions(settings).next().is_none());
    let profiles = with_groups(names, &general.flatten().collect::<Vec<_>>());
    let applies = |((start, _), settings): (&Document, &Vec<Setting>)| {
        let invalid = |cause: &str| Diagnostic::new(cause).at_line(*start as u64 + 1);
        if settings.iter().any(|(name, _)| name == PLATFORM) {
            return Err(invalid(
                "this document depends on the platform, which `select` cannot know",
            ));
        }
        let results = conditions(settings).map(|condition| holds(condition, &profiles));
        let results = results.collect::<Option<Vec<_>>>();
        let results =
            results.ok_or_else(|| invalid("the profiles of this document are malformed"))?;
        Ok(results.is_empty() || results.contains(&true))
    };
    documents.iter().zip(&all).map(applies).collect()
}

pub(super) fn has_condition(json: &str) -> bool {
    settings(json, "", 0).iter().any(|(name, _)| is_condition(name) || name == PLATFORM)
}

/// What Spring would act on in the JSON of a layer, but a merge takes for ordinary values.
pub fn ignored_by_merge(json: &str) -> Vec<Diagnostic> {
    let causes = settings(json, "", 0).into_iter().filter_map(|(name, value)| {
        // Other locations, such as `consul:`, are no files.
        let location = value.trim_start_matches("optional:");
        let is_file = location.split_once(':').is_none_or(|(it, _)| ["file", "classpath"].contains(&it));
        if is_condition(&name) {
            Some("its condition on a profile is not evaluated, so its values apply; name the profile with `select`")
        } else {
            (name == IMPORT && is_file).then_some(
                "spring.config.import is not followed; list the imported file as the next layer, with `as`",
            )
        }
    });
    causes.collect::<BTreeSet<_>>().into_iter().map(Diagnostic::new).collect()
}

pub(super) fn is_condition(name: &str) -> bool {
    CONDITIONS.contains(&relaxed(name).as_str())
}

/// `None` if nothing else is left of a map that had something. `above` is empty, or ends with a dot.
pub(super) fn without_condition(json: &str, above: &str) -> Option<String> {
    let leads_there = CONDITIONS.iter().any(|name| name.starts_with(above));
    let Some(all) = members(json).filter(|all| leads_there && !all.is_empty()) else {
        let is_dropped = !json.starts_with('{') && is_condition(above.trim_end_matches('.'));
        return (!is_dropped).then(|| json.to_owned());
    };
    let kept = all.into_iter().filter_map(|(name, json)| {
        let json = without_condition(json.get(), &format!("{above}{}.", relaxed(&name)))?;
        Some((name, json))
    });
    let kept: Vec<_> = kept.collect();
    (!kept.is_empty()).then(|| object(kept))
}

/// Spring ignores case, dashes and underscores. The index of a list does not matter here.
fn relaxed(name: &str) -> String {
    name.split('[').next().unwrap_or(name).replace(['-', '_'], "").to_lowercase()
}

fn group(name: &str) -> String {
    format!("{GROUPS}{}", relaxed(name))
}

/// The settings about profiles. `above` is empty, or ends with a dot.
fn settings(json: &str, above: &str, depth: usize) -> Vec<Setting> {
    let is_near = |start: &str| start.starts_with(above) || above.starts_with(start);
    if depth > MAX_DEPTH || !["spring.config.", "spring.profiles."].into_iter().any(is_near) {
        return Vec::new();
    }
    if let Some(all) = members(json) {
        let below = |name: &str| format!("{above}{}.", relaxed(name));
        return all
            .iter()
            .flat_map(|(name, it)| settings(it.get(), &below(name), depth + 1))
            .collect();
    }
    let values = match serde_json::from_str(json).unwrap_or_default() {
        serde_json::Value::Array(items) => items,
        serde_json::Value::Null => Vec::new(),
        other => vec![other],
    };
    let texts = values.iter().map(|it| it.as_str().map_or_else(|| it.to_string(), str::to_owned));
    let list = texts.collect::<Vec<_>>().join(",");
    let items = list.split(',').map(str::trim).filter(|item| !item.is_empty());
    items.map(|item| (above.trim_end_matches('.').to_owned(), item.to_owned())).collect()
}

fn conditions(settings: &[Setting]) -> impl Iterator<Item = &str> {
    settings.iter().filter(|(name, _)| is_condition(name)).map(|(_, value)| value.as_str())
}

/// The profiles with those that the file includes, and the members of their groups.
fn with_groups<'a>(names: &'a [String], settings: &[&'a Setting]) -> BTreeSet<&'a str> {
    let listed = |wanted: String| {
        settings.iter().filter(move |(name, _)| *name == wanted).map(|(_, value)| value.as_str())
    };
    let mut pending: Vec<_> =
        names.iter().map(String::as_str).chain(listed(INCLUDE.to_owned())).collect();
    let mut profiles = BTreeSet::new();
    while let Some(name) = pending.pop() {
        if profiles.insert(name) {
            pending.extend(listed(group(name)));
        }
    }
    profiles
}

fn tokens(expression: &str) -> impl Iterator<Item = &str> {
    let pieces = expression.split_inclusive(OPERATORS);
    let split =
        pieces.flat_map(|it| <[_; 2]>::from(it.split_at(it.trim_end_matches(OPERATORS).len())));
    split.map(str::trim).filter(|token| !token.is_empty())
}

/// Evaluates an expression such as `prod & !(eu | us)`. `None` if it is malformed.
fn holds(condition: &str, profiles: &BTreeSet<&str>) -> Option<bool> {
    let mut tokens = tokens(condition).peekable();
    expression(&mut tokens, profiles, 0).filter(|_| tokens.next().is_none())
}

/// As in Spring, `&` and `|` cannot be mixed without parentheses.
fn expression<'a>(
    tokens: &mut Peekable<impl Iterator<Item = &'a str>>,
    profiles: &BTreeSet<&str>,
    depth: usize,
) -> Option<bool> {
    let mut result = operand(tokens, profiles, depth)?;
    let operator = tokens.peek().copied().filter(|token| ["&", "|"].contains(token));
    while tokens.next_if(|token| Some(*token) == operator).is_some() {
        let next = operand(tokens, profiles, depth)?;
        result = if operator == Some("&") { result && next } else { result || next };
    }
    Some(result)
}

fn operand<'a>(
    tokens: &mut Peekable<impl Iterator<Item = &'a str>>,
    profiles: &BTreeSet<&str>,
    depth: usize,
) -> Option<bool> {
    match tokens.next().filter(|_| depth < MAX_DEPTH)? {
        "!" => operand(tokens, profiles, depth + 1).map(|result| !result),
        "(" => expression(tokens, profiles, depth + 1).filter(|_| tokens.next() == Some(")")),
        ")" | "&" | "|" => None,
        name => Some(profiles.contains(name)),
    }
}
