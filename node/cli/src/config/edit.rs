//! Changes settings in a configuration file, and keeps all its other lines.

use std::path::Path;

use kvs_system::text;
use serde_json::{Map, Value};

use crate::render::output::replace;
use crate::{CommandResult, Failure, output};

/// Sets top-level settings, and tells the user. The file is unchanged if the result would be invalid. `null` removes a
/// setting, since an earlier release may refuse even its name.
pub fn set(path: &Path, settings: &[(&str, Value)]) -> CommandResult {
    if settings.is_empty() {
        return Ok(());
    }
    let describe = |(name, value): &(&str, Value)| match value {
        Value::Null => format!("`{name}` to its default"),
        value => format!("`{name}: {value}`"),
    };
    let changes = settings.iter().map(describe).collect::<Vec<_>>().join(", ");
    let action = format!("set {changes} in {}", path.display());
    let failed = |reason: String| Failure::new(format!("cannot {action}: {reason}"));
    let changed =
        with_settings(&text::read(path).map_err(|error| failed(error.to_string()))?, settings);
    let files = kvs_config::Files { main: Some((path, &changed)), live: None };
    kvs_config::load(files, std::iter::empty(), std::iter::empty())
        .map_err(|error| failed(error.to_string()))?;
    let unwritten =
        |failure: Failure| failure.map_reason(|text| format!("cannot {action}: {text}"));
    if replace(path, &changed, None).map_err(unwritten)? {
        output::notice(&action);
    }
    Ok(())
}

fn with_settings(text: &str, settings: &[(&str, Value)]) -> String {
    if let Ok(mut object) = serde_json::from_str::<Map<String, Value>>(text) {
        object.extend(settings.iter().map(|(name, value)| ((*name).to_owned(), value.clone())));
        object.retain(|name, _| !settings.contains(&(name, Value::Null)));
        return format!("{:#}\n", Value::Object(object));
    }
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    for (name, value) in settings {
        let is_setting = |line: &String| {
            line.split_once(':')
                .is_some_and(|(key, _)| key.trim_end().trim_matches(['"', '\'']) == *name)
        };
        let start = lines.iter().position(is_setting).unwrap_or(lines.len());
        let end =
            lines.len().min(start + 1) + further_lines(lines.get(start + 1..).unwrap_or_default());
        // JSON is YAML.
        lines.splice(start..end, (!value.is_null()).then(|| format!("{name}: {value}")));
    }
    let line_end = if text.contains("\r\n") { "\r\n" } else { "\n" };
    lines.join(line_end) + line_end
}

/// How many of the lines below a setting are part of its value, such as the items of a list.
fn further_lines(below: &[String]) -> usize {
    let is_comment = |line: &str| line.trim().is_empty() || line.trim_start().starts_with('#');
    let within =
        below.iter().take_while(|line| is_comment(line) || line.starts_with([' ', '-', ']']));
    within.enumerate().filter(|(_, line)| !is_comment(line)).last().map_or(0, |(at, _)| at + 1)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn null_removes_a_setting() {
        for (before, after) in [("site: a\nport: 1\n", "port: 1\n"), ("{\"site\": \"a\"}", "{}\n")]
        {
            assert_eq!(with_settings(before, &[("site", Value::Null)]), after);
        }
    }

    #[test]
    fn a_setting_is_replaced_in_its_place_or_added_and_all_else_stays() {
        for (before, after) in [
            ("", "seed_nodes: [\"a:1\"]\n"),
            ("# seed_nodes: []\nport: 1", "# seed_nodes: []\nport: 1\nseed_nodes: [\"a:1\"]\n"),
            (
                "seed_nodes: []\r\n\r\n# x\r\nport: 1\r\n",
                "seed_nodes: [\"a:1\"]\r\n\r\n# x\r\nport: 1\r\n",
            ),
            (
                "seed_nodes:\n- b:1\n# old\n  - c:1\n# x\nport: 1\n",
                "seed_nodes: [\"a:1\"]\n# x\nport: 1\n",
            ),
            ("'seed_nodes' : [\n  b:1\n]\n", "seed_nodes: [\"a:1\"]\n"),
            ("{\"seed_nodes\": []}", "{\n  \"seed_nodes\": [\n    \"a:1\"\n  ]\n}\n"),
        ] {
            assert_eq!(with_settings(before, &[("seed_nodes", json!(["a:1"]))]), after, "{before}");
        }
    }
}
