//! Prints the public API in a rustdoc JSON file, one sorted line per item. Called by `scripts/api`.
//!
//! The lines of the `public-api` crate are normalised, so that they change only with what a caller can observe: not with the module that
//! defines an item, the private modules of a dependency, or the toolchain.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::error::Error;
use std::io::{self, Write};
use std::{env, fs};

use public_api::tokens::Token;
use public_api::{Builder, PublicItem};
use serde_json::Value;

const CRATE: &str = "kafka_chaos";

/// The compiler implements these, and stable code cannot name them.
const UNSTABLE_TRAITS: [&str; 4] = ["Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin"];

fn main() -> Result<(), Box<dyn Error>> {
    let path = env::args_os().nth(1).ok_or("usage: list-api RUSTDOC_JSON")?;
    let json: Value = serde_json::from_slice(&fs::read(&path)?)?;
    let api = Builder::from_rustdoc_json(&path).omit_blanket_impls(true).build().map_err(|error| {
        format!("cannot read format {} of rustdoc JSON ({error}); update public-api in tools/api/Cargo.toml", json["format_version"])
    })?;
    let items: Vec<&PublicItem> = api.items().collect();
    let aliases = aliases(&items);
    let mut lines: BTreeSet<(String, String)> =
        aliases.iter().map(|(alias, path)| (alias.clone(), format!("pub use {path} as {alias}"))).collect();
    let omitted = methods_of_trait_impls(&json);
    for item in items.iter().filter(|item| !omitted.contains(&u64::from(item.id().0))) {
        lines.extend(line(item, &json["index"][item.id().0.to_string()]["inner"], &aliases));
    }
    let mut out = io::BufWriter::new(io::stdout().lock());
    for (_, line) in lines {
        writeln!(out, "{}", line.replace(&format!("{CRATE}::"), "crate::"))?;
    }
    Ok(out.flush()?)
}

/// The trait already determines their signatures.
fn methods_of_trait_impls(json: &Value) -> HashSet<u64> {
    let items = json["index"].as_object().into_iter().flat_map(|index| index.values());
    let impls = items.map(|item| &item["inner"]["impl"]).filter(|block| block["trait"].is_object());
    let members = impls.filter_map(|block| block["items"].as_array()).flatten().filter_map(Value::as_u64);
    members.filter(|id| json["index"][id.to_string()]["inner"]["function"].is_object()).collect()
}

/// Maps each further path of a type or trait to its shortest one. `public-api` prefers the defining path, which a move changes.
fn aliases(items: &[&PublicItem]) -> BTreeMap<String, String> {
    let is_type =
        |token: &Token| matches!(token, Token::Kind(kind) if ["struct", "enum", "union", "trait", "type"].contains(&kind.as_str()));
    let is_module = |token: &Token| matches!(token, Token::Kind(kind) if kind == "mod");
    let modules: HashSet<_> = items.iter().filter(|item| item.tokens().any(is_module)).map(|item| item.id()).collect();
    let mut paths: HashMap<_, BTreeSet<(usize, String)>> = HashMap::new();
    for item in items.iter().filter(|item| item.tokens().any(is_type) && item.parent_id().is_some_and(|id| modules.contains(&id))) {
        let path = pieces(item).into_iter().find(|piece| is_own(piece));
        paths.entry(item.id()).or_default().extend(path.map(|path| (path.matches("::").count(), path)));
    }
    let mut aliases = BTreeMap::new();
    for paths in paths.into_values() {
        let mut paths = paths.into_iter().map(|(_, path)| path);
        if let Some(shortest) = paths.next() {
            aliases.extend(paths.map(|alias| (alias, shortest.clone())));
        }
    }
    aliases
}

/// The path to sort an item by, and its line. `inner` is its description in the JSON.
fn line(item: &PublicItem, inner: &Value, aliases: &BTreeMap<String, String>) -> Option<(String, String)> {
    let implemented = inner["impl"]["trait"]["path"].as_str().and_then(|path| path.rsplit("::").next());
    if implemented.is_some_and(|name| UNSTABLE_TRAITS.contains(&name)) {
        return None;
    }
    let pieces: Vec<String> = pieces(item).iter().map(|piece| normalise(piece, aliases)).collect();
    let subject = pieces.iter().position(|piece| piece == "for").filter(|_| implemented.is_some()).unwrap_or(0);
    let key = pieces[subject..].iter().find(|piece| is_own(piece)).cloned().unwrap_or_default();
    // A first private field breaks struct literals and patterns.
    let has_private_fields = inner["struct"]["kind"]["plain"]["has_stripped_fields"] == true;
    Some((key, pieces.concat() + if has_private_fields { " { .. }" } else { "" }))
}

/// The item's tokens, with each path joined into one piece.
fn pieces(item: &PublicItem) -> Vec<String> {
    let mut pieces: Vec<String> = Vec::new();
    for text in item.tokens().map(Token::text) {
        match pieces.last_mut() {
            Some(last) if text == "::" || last.ends_with("::") => last.push_str(text),
            _ => pieces.push(text.to_owned()),
        }
    }
    pieces
}

fn is_own(path: &str) -> bool {
    path.split("::").next() == Some(CRATE)
}

/// Replaces an alias, and drops the inner modules of other crates: `alloc::collections::btree::map::BTreeMap` becomes
/// `std::collections::BTreeMap`.
fn normalise(piece: &str, aliases: &BTreeMap<String, String>) -> String {
    let segments: Vec<&str> = piece.split("::").collect();
    match segments[..] {
        [CRATE, ..] => {
            let replaced = |end| Some([&[aliases.get(&segments[..end].join("::"))?.as_str()], &segments[end..]].concat().join("::"));
            (2..=segments.len()).find_map(replaced).unwrap_or_else(|| piece.to_owned())
        }
        ["core" | "alloc" | "std", module, .., name] => format!("std::{module}::{name}"),
        [library, module, _, .., name] => format!("{library}::{module}::{name}"),
        _ => piece.to_owned(),
    }
}
