//! Finds the settings of a layer that do not override what their author meant. Only their descriptions read files.
//!
//! All layers go into one tree of the segments of their keys and the names of their fields.

mod findings;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::path::Path;

use kvs_formats::diagnostic::Diagnostic;
use kvs_formats::import::members;
use serde_json::Value;
use serde_json::value::RawValue;

use self::findings::{Finding, Mistake, Setting};
use super::layers::Values;
use super::target::FileValue;

/// Deeper maps cannot be merged.
const MAX_DEPTH: usize = 128;
/// The findings of each severity that are described. Each reads two files again.
const MAX_FINDINGS: usize = 100;

/// Returns the reasons against the layers, and the notices about them.
pub(super) fn find(
    layers: &[Values],
    merges: bool,
    splits: bool,
) -> (Vec<Diagnostic>, Vec<Diagnostic>) {
    let mut tree = Tree { merges, splits, nodes: vec![Node::default()], ..Tree::default() };
    for (layer, values) in layers.iter().enumerate().filter(|_| layers.len() > 1) {
        for (key, entry) in values {
            tree.add(key, entry, layer);
        }
        tree.compare_names(layer);
    }
    tree.find_defeats();
    tree.findings.map(|all| all.iter().map(Finding::describe).collect()).into()
}

#[derive(Default)]
struct Tree<'a> {
    merges: bool,
    splits: bool,
    /// In the order in which the layers first name them, which is that of a merged document.
    nodes: Vec<Node<'a>>,
    children: HashMap<(usize, String), usize>,
    /// The values of earlier layers by their relaxed names, and those of the current layer.
    earlier: HashMap<u64, Vec<usize>>,
    current: Vec<usize>,
    /// The findings by severity: first the mistakes that are refused, then the ones that only cause a notice.
    findings: [Vec<Finding<'a>>; 2],
}

#[derive(Default)]
struct Node<'a> {
    parent: usize,
    name: String,
    /// A hash of its path without case, dashes, underscores and indexes. The text would take memory for each level.
    relaxed: u64,
    /// Whether its path has an index such as `[0]`.
    is_item: bool,
    /// Whether it is within the value of a key.
    is_field: bool,
    is_overridden: bool,
    last: Option<Assignment<'a>>,
    /// The last layer that has dropped all that earlier ones have below it.
    cleared: usize,
}

#[derive(Clone, Copy)]
struct Assignment<'a> {
    entry: &'a FileValue,
    layer: usize,
    text: &'a str,
    is_map: bool,
}

impl Assignment<'_> {
    /// The name in a text such as `port:5`, which may be a field that lacks its space.
    fn field(&self) -> Option<&str> {
        let (name, rest) = self.text.strip_prefix('"')?.split_once([':', '='])?;
        (!rest.starts_with("//")).then(|| name.trim())
    }

    /// Removing a field and replacing a list are ordinary for Helm. Only the name of a file tells that it is for another program.
    fn of_own_program(&self, old: &Self) -> Option<Mistake> {
        let name = Path::new(&old.entry.file).file_name()?.to_str()?;
        let length = |it: &Self| serde_json::from_str::<Vec<&RawValue>>(it.text).map(|it| it.len());
        match name.split(['.', '-']).next()? {
            "application" | "appsettings" | "default" if self.text == "null" => {
                (old.text != "null").then_some(Mistake::Removal)
            }
            "appsettings" => {
                let (own, earlier) = (length(self).ok()?, length(old).ok()?);
                let has_maps = old.text.contains("\":") && old.text != self.text;
                (own < earlier || has_maps).then_some(Mistake::List)
            }
            _ => None,
        }
    }

    fn is_property(&self) -> bool {
        Path::new(&self.entry.file).extension().is_some_and(|it| it == "properties")
    }

    /// Whether its file, or the key that this is deployed as, has a name that Spring reads.
    fn is_for_spring(&self) -> bool {
        let mut paths = self.entry.document().into_iter().chain([self.entry.file.as_str()]);
        paths.any(|path| {
            let name = path.rsplit('/').next().and_then(|name| name.split(['.', '-']).next());
            matches!(name, Some("application" | "bootstrap"))
        })
    }

    /// The JSON of a part of this list, for the end of a property's name such as `[0].host`.
    fn item(&self, name: &str) -> Option<String> {
        let list: Value = serde_json::from_str(self.text).ok()?;
        list.pointer(&name.replace(['[', '.'], "/").replace(']', "")).map(Value::to_string)
    }

    fn is_empty(&self) -> bool {
        ["null", "{}", "[]", "\"\""].contains(&self.text)
    }
}

impl<'a> Tree<'a> {
    fn add(&mut self, key: &str, entry: &'a FileValue, layer: usize) {
        let text = str::from_utf8(entry.value.as_bytes()).unwrap_or_default();
        let whole = Assignment { entry, layer, text, is_map: false };
        let segments = key.split('/').count();
        let root = entry.document().map(|document| document.split('/').count());
        let mut node = 0;
        for (name, depth) in key.split('/').zip(1..) {
            node = self.child(node, name.to_owned());
            // The maps of a split document have no keys.
            if depth < segments && root.is_some_and(|root| depth >= root) {
                let map = Assignment { text: "", is_map: true, ..whole };
                self.assign(node, map, root == Some(depth));
            }
        }
        if root.is_none() {
            self.nodes[node].is_overridden |= self.nodes[node].last.replace(whole).is_some();
            return self.current.push(node);
        }
        if !self.merges {
            self.nodes[node].cleared = layer;
        }
        self.visit(node, whole, root == Some(segments), 0);
    }

    fn visit(&mut self, node: usize, value: Assignment<'a>, is_root: bool, depth: usize) {
        let is_map = value.text.starts_with('{');
        self.assign(node, Assignment { is_map, ..value }, is_root);
        if !is_map {
            self.nodes[node].cleared = value.layer;
            return self.current.push(node);
        }
        for (name, json) in members(value.text).into_iter().flatten().filter(|_| depth < MAX_DEPTH)
        {
            let child = self.child(node, name);
            self.nodes[child].is_field = !self.splits;
            self.visit(child, Assignment { text: json.get(), ..value }, false, depth + 1);
        }
    }

    fn child(&mut self, parent: usize, name: String) -> usize {
        let Self { nodes, children, .. } = self;
        *children.entry((parent, name)).or_insert_with_key(|(_, name)| {
            let Node { relaxed, is_item, .. } = nodes[parent];
            let index = first_index(name);
            let relaxed = if is_item { relaxed } else { hash(relaxed, &name[..index]) };
            let is_item = is_item || index < name.len();
            nodes.push(Node { parent, name: name.clone(), relaxed, is_item, ..Node::default() });
            nodes.len() - 1
        })
    }

    fn assign(&mut self, node: usize, new: Assignment<'a>, is_root: bool) {
        let differs = |old: &Assignment<'_>| {
            old.is_map != new.is_map && old.layer < new.layer && old.entry.document().is_some()
        };
        if let Some(old) = self.nodes[node].last.filter(differs).filter(|_| self.is_kept(node))
            && let Some(mistake) = self.of_shapes(node, [old, new], is_root)
        {
            let [first, second] =
                if mistake == Mistake::Document && new.is_map { [old, new] } else { [new, old] };
            self.report(mistake, [(node, first), (node, second)]);
        }
        if let Some(old) = self.nodes[node].last.filter(|old| self.merges && old.layer < new.layer)
            && let Some(mistake) = new.of_own_program(&old).filter(|_| self.is_kept(node))
        {
            self.report(mistake, [(node, new), (node, old)]);
        }
        let old = self.nodes[node].last.replace(new);
        self.nodes[node].is_overridden |= old.is_some();
    }

    fn of_shapes(
        &self,
        node: usize,
        [old, new]: [Assignment<'_>; 2],
        is_root: bool,
    ) -> Option<Mistake> {
        let replaces_with_text = self.merges && new.text.starts_with(['"', '[']);
        if is_root && (replaces_with_text || old.field().or(new.field()).is_some()) {
            return Some(Mistake::Document);
        }
        if new.field().is_some_and(|name| self.children.contains_key(&(node, name.to_owned()))) {
            return Some(Mistake::MissingSpace);
        }
        (self.merges && !old.is_empty() && !new.is_empty()).then_some(Mistake::Shape)
    }

    /// Finds the values of earlier layers that stay, although this layer has their names in another spelling.
    fn compare_names(&mut self, layer: usize) {
        let (current, mut compared) = (std::mem::take(&mut self.current), HashSet::new());
        for &node in &current {
            let Node { relaxed, is_item, is_overridden, last, .. } = self.nodes[node];
            let Some(new) =
                last.filter(|_| (is_item || !is_overridden) && compared.insert(relaxed))
            else {
                continue;
            };
            let stays = |&other: &usize| {
                let old = self.nodes[other].last.filter(|old| old.layer < layer && !old.is_map)?;
                let differs = old.text != "null" && (is_item || old.text != new.text);
                (differs && self.is_kept(other)).then_some((other, old))
            };
            if let Some((other, old)) =
                self.earlier.get(&relaxed).and_then(|all| all.iter().find_map(stays))
            {
                let mistake = self.of_names([other, node]);
                // A `.properties` file cannot nest its names. For Spring it wins, which is a defeat if it is the earlier one.
                let wins = new.is_property() && (old.is_for_spring() || new.is_for_spring());
                if mistake != Mistake::Dots || !(old.is_property() || wins) {
                    self.report(mistake, [(node, new), (other, old)]);
                }
            }
        }
        for node in current {
            self.earlier.entry(self.nodes[node].relaxed).or_default().push(node);
        }
    }

    fn of_names(&self, nodes: [usize; 2]) -> Mistake {
        let [old, new] = nodes;
        if self.nodes[old].is_item || self.nodes[new].is_item {
            return Mistake::ListItem;
        }
        if self.names(old).join(".") != self.names(new).join(".") {
            return Mistake::Spelling;
        }
        Mistake::Dots
    }

    /// Finds the properties that the starter for Spring takes from another layer than the last one that sets them.
    fn find_defeats(&mut self) {
        let mut properties: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let contested = self.earlier.values().filter(|all| all.iter().any(|it| *it != all[0]));
        for &node in contested.flatten() {
            let Node { last, is_overridden, .. } = self.nodes[node];
            let is_deployed = |it: &Assignment<'_>| {
                let is_removal = is_overridden && it.text == "null";
                it.is_property() || !it.is_map && !is_removal && self.is_kept(node)
            };
            if let Some(value) = last.filter(is_deployed) {
                properties.entry(self.property(node).0).or_default().push((node, value));
            }
        }
        for all in properties.values() {
            let latest = all.iter().max_by_key(|(_, value)| value.layer);
            let taken = all.iter().max_by_key(|(node, _)| self.position(*node));
            let Some((&(node, new), &(other, old))) = latest.zip(taken) else { continue };
            let is_other_item = |(item, old): &(usize, Assignment<'_>)| {
                let is_same = |json: String| binds_alike(old.text, &json);
                self.nodes[*item].is_item && !new.item(&self.property(*item).1).is_some_and(is_same)
            };
            let differs = if self.nodes[other].is_item {
                new.text.starts_with('[') && all.iter().any(is_other_item)
            } else {
                !binds_alike(old.text, new.text)
            };
            let is_property = old.is_property();
            let document = old.entry.document();
            let is_merged = self.merges && document.is_some() && document == new.entry.document();
            if old.layer >= new.layer || !differs || self.nodes[node].is_item {
                continue;
            }
            // Other programs may want both keys. Only a name that one merged document gets in two ways is wrong for all.
            let is_certain = if old.is_for_spring() || new.is_for_spring() {
                self.merges && is_property || is_merged
            } else {
                is_merged && !is_property && !self.splits && !self.nodes[node].is_overridden
            };
            if is_certain {
                // The refusal replaces the notice about the same name.
                let path = self.names(node);
                let [_, notices] = &mut self.findings;
                notices.retain(|it| it.mistake != Mistake::Dots || it.settings[0].path != path);
                self.report(Mistake::Defeat { is_property }, [(node, new), (other, old)]);
            } else if is_property {
                self.report(Mistake::Dots, [(node, new), (other, old)]);
            }
        }
    }

    /// Returns the node's property name, split before the first index, so that the items of a list have the name of
    /// that list.
    fn property(&self, node: usize) -> (String, String) {
        let mut name = self.names(node).join(".");
        let item = name.split_off(first_index(&name));
        (name, item)
    }

    /// Returns the node's position in the document of a binding, where the keys below a value follow that value's
    /// fields, and are sorted by name.
    fn position(&self, node: usize) -> Vec<(Option<&str>, usize)> {
        let key = |at: usize| (!self.nodes[at].is_field).then_some(self.nodes[at].name.as_str());
        self.path(node).into_iter().map(|at| (key(at), at)).collect()
    }

    /// Whether no later layer has dropped its value with a map above it.
    fn is_kept(&self, node: usize) -> bool {
        let layer = self.nodes[node].last.map_or(0, |last| last.layer);
        self.path(self.nodes[node].parent)
            .into_iter()
            .all(|above| self.nodes[above].cleared <= layer)
    }

    fn path(&self, node: usize) -> Vec<usize> {
        let above = std::iter::successors(Some(node), |at| Some(self.nodes[*at].parent));
        let mut path: Vec<_> = above.take_while(|at| *at != 0).collect();
        path.reverse();
        path
    }

    fn names(&self, node: usize) -> Vec<String> {
        self.path(node).into_iter().map(|at| self.nodes[at].name.clone()).collect()
    }

    fn report(&mut self, mistake: Mistake, settings: [(usize, Assignment<'a>); 2]) {
        let severity = usize::from(!mistake.is_refused());
        if self.findings[severity].len() < MAX_FINDINGS {
            let settings =
                settings.map(|(node, it)| Setting { entry: it.entry, path: self.names(node) });
            self.findings[severity].push(Finding { mistake, settings });
        }
    }
}

/// The position of an index such as `[0]` in a name, or else the end of the name.
fn first_index(name: &str) -> usize {
    let is_index = |at: &usize| name[at + 1..].starts_with(|c: char| c.is_ascii_digit());
    name.find('[').filter(is_index).unwrap_or(name.len())
}

/// Whether Spring binds the same from two JSON texts, as it does for `a, 1.50` in a `.properties` file and `[a, 1.5]` in YAML.
fn binds_alike(old: &str, new: &str) -> bool {
    let [old, new] = [old, new].map(|json| json.trim_matches(['[', ']']).split(',').map(str::trim));
    let plain = |item: &str| item.trim_matches('"').trim().to_owned();
    // Only a decimal without quotation marks may have lost its trailing zeros.
    let decimal = |item: &str| item.parse::<f64>().ok().filter(|_| item.contains('.'));
    let is_same = |(old, new): (&str, &str)| {
        plain(old) == plain(new) || decimal(new).is_some() && decimal(new) == decimal(&plain(old))
    };
    old.clone().count() == new.clone().count() && old.zip(new).all(is_same)
}

/// Continues FNV-1a with a separator and a name. To .NET, a colon is a separator too, and to Dynaconf two underscores.
fn hash(above: u64, name: &str) -> u64 {
    let name = name.replace("__", ".");
    let kept = name.chars().filter(|c| !matches!(c, '-' | '_')).flat_map(char::to_lowercase);
    let step = |hash: u64, c| {
        (hash ^ u64::from(if c == ':' { '.' } else { c })).wrapping_mul(0x100_0000_01b3)
    };
    std::iter::once('.').chain(kept).fold(above, step)
}
