//! The structure of `src/`: each folder uses only those below it, drivers decide nothing, and no files import each other in a circle.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use petgraph::algo::tarjan_scc;
use petgraph::graph::DiGraph;

/// A path below `crate`, such as `["plan", "order", "Order"]`.
type ItemPath = Vec<String>;

/// The folders of `src/`. Each may use only those after it.
const LAYERS: [&str; 11] = [
    "pipeline",
    "cli",
    "apply",
    "gather",
    "live",
    "report",
    "diagnosis",
    "planner",
    "plan",
    "model",
    "base",
];

/// The same for some of the folders inside them.
const INNER_LAYERS: [(&str, &[&str]); 3] = [
    ("live", &["backend", "drivers", "supplies", "etcd", "storage"]),
    ("planner", &["host_readiness", "progress", "likely_mistakes"]),
    ("model", &["access", "evidence", "topology", "etcd_config", "cluster"]),
];

/// The code that decides. A driver reads facts and performs jobs, so it uses none of it.
const DECIDERS: [&str; 3] = ["diagnosis", "planner", "plan/step_safety"];

const ARCHITECTURE: &str = include_str!("../../docs/internals/architecture.md");

#[test]
fn each_folder_uses_only_those_below_it() {
    let entries = fs::read_dir("src").unwrap().map(|entry| entry.unwrap().path());
    let folders: BTreeSet<_> = entries.filter(|path| path.is_dir()).collect();
    assert_eq!(folders, LAYERS.iter().map(|name| Path::new("src").join(name)).collect());

    let depth = |path: &ItemPath| LAYERS.iter().position(|name| *name == path[0]).unwrap();
    assert_none(|user, used| depth(used) < depth(user));

    let inner_depth = |path: &ItemPath| {
        let (_, inner) = INNER_LAYERS.iter().find(|(name, _)| *name == path[0])?;
        inner.iter().position(|name| path.get(1).is_some_and(|own| own == name))
    };
    assert_none(|user, used| {
        let depths = inner_depth(used).zip(inner_depth(user));
        user[0] == used[0] && depths.is_some_and(|(used, user)| used < user)
    });
}

#[test]
fn drivers_decide_nothing() {
    let is_in =
        |path: &ItemPath, folder: &str| path.iter().collect::<PathBuf>().starts_with(folder);
    assert_none(|user, used| {
        is_in(user, "live/drivers") && DECIDERS.iter().any(|folder| is_in(used, folder))
    });
}

/// What an upper layer adds to a type is a function, so that its callers must import it.
#[test]
fn the_methods_of_a_type_are_in_its_own_folder() {
    let files = files();
    let mut foreign = Vec::new();
    for (module, code) in &files {
        let heads =
            code.lines().filter(|line| line.starts_with("impl ") && !line.contains(" for "));
        for name in heads.filter_map(|line| line.split([' ', '<']).nth(1)) {
            let declares = |code: &String| {
                code.split(['\n', '(', '<', '{', ';']).map(str::trim_end).any(|head| {
                    head.ends_with(&format!("struct {name}"))
                        || head.ends_with(&format!("enum {name}"))
                })
            };
            if !files.iter().any(|(other, code)| other[0] == module[0] && declares(code)) {
                foreign.push(format!("{name} in {}", module.join("/")));
            }
        }
    }
    assert!(foreign.is_empty(), "{foreign:#?}");
}

/// Fails if a file imports a forbidden item, or calls a forbidden method.
fn assert_none(is_forbidden: impl Fn(&ItemPath, &ItemPath) -> bool) {
    let imports = imports()
        .into_iter()
        .flat_map(|(user, all)| all.into_iter().map(move |used| (user.clone(), used)));
    let uses = imports.chain(calls()).filter(|(user, used)| is_forbidden(user, used));
    let found: Vec<_> =
        uses.map(|(user, used)| format!("{} uses {}", user.join("/"), used.join("::"))).collect();
    assert!(found.is_empty(), "{found:#?}");
}

/// The calls of methods that a file adds to another file's type. They need no import, so they are found by their
/// names, if no other function has the same.
fn calls() -> Vec<(ItemPath, ItemPath)> {
    let files = files();
    let name_after = |text: &str| text.split(['(', '<', ' ', ':']).next().unwrap().to_owned();
    let mut definitions = BTreeMap::<String, usize>::new();
    let mut callers = BTreeMap::<String, BTreeSet<&ItemPath>>::new();
    for (module, code) in &files {
        code.split("fn ")
            .skip(1)
            .for_each(|rest| *definitions.entry(name_after(rest)).or_default() += 1);
        let called = code.split('.').filter_map(|rest| rest.split_once('('));
        called.for_each(|(name, _)| _ = callers.entry(name.to_owned()).or_default().insert(module));
    }

    let mut calls = Vec::new();
    for (module, code) in &files {
        let is_own = |name: String| {
            ["struct", "enum"].iter().any(|kind| code.contains(&format!("{kind} {name}")))
        };
        let blocks = code.split("\nimpl ").skip(1).map(|rest| rest.split("\n}").next().unwrap());
        let lines = blocks.filter(|block| !is_own(name_after(block))).flat_map(str::lines);
        let methods = lines.filter_map(|line| line.strip_prefix("    pub")?.split_once("fn "));
        for name in methods.map(|(_, rest)| name_after(rest)).filter(|name| definitions[name] == 1)
        {
            let method = [&module[..], std::slice::from_ref(&name)].concat();
            calls.extend(
                callers
                    .get(&name)
                    .into_iter()
                    .flatten()
                    .map(|user| ((*user).clone(), method.clone())),
            );
        }
    }
    assert_ne!(calls, []);
    calls
}

/// The tables of the architecture page name files and folders that exist.
#[test]
fn the_index_leads_to_files() {
    let quoted = ARCHITECTURE.split('`');
    let is_path = |text: &&str| {
        !text.contains(' ') && [".rs", ".md", "/"].iter().any(|end| text.ends_with(end))
    };
    let exists =
        |path: &&str| ["src", "src/apply"].iter().any(|root| Path::new(root).join(path).exists());
    let (found, missing): (Vec<_>, Vec<_>) = quoted.filter(is_path).partition(exists);
    assert!(!found.is_empty() && missing.is_empty(), "{missing:?}");
}

/// A file may import its own ancestors. An item that a parent exports counts for the file that defines it.
#[test]
fn no_files_import_each_other_in_a_circle() {
    let modules = imports();
    let mut graph = DiGraph::<String, ()>::new();
    let nodes: BTreeMap<_, _> =
        modules.keys().map(|module| (module, graph.add_node(module.join("/")))).collect();
    for (module, imports) in &modules {
        let files = imports.iter().map(|path| defining_file(path, &modules));
        for file in files.filter(|file| !module.starts_with(file)) {
            graph.add_edge(nodes[module], nodes[&file], ());
        }
    }
    assert!(graph.edge_count() > graph.node_count());
    let circles = tarjan_scc(&graph).into_iter().filter(|files| files.len() > 1);
    let circles: Vec<Vec<_>> =
        circles.map(|files| files.iter().map(|file| &graph[*file]).collect()).collect();
    assert!(circles.is_empty(), "{circles:#?}");
}

fn defining_file(path: &[String], modules: &BTreeMap<ItemPath, Vec<ItemPath>>) -> ItemPath {
    let depth = (0..=path.len()).rfind(|depth| modules.contains_key(&path[..*depth]));
    let (file, item) = path.split_at(depth.unwrap_or_else(|| panic!("no file has {path:?}")));
    let is_exported = |import: &&ItemPath| {
        import.starts_with(file) && import.len() > file.len() + 1 && import.last() == item.first()
    };
    match modules[file].iter().find(is_exported) {
        Some(inner) => defining_file(inner, modules),
        None => file.to_vec(),
    }
}

/// The code of each file, without its comments and its tests.
fn files() -> BTreeMap<ItemPath, String> {
    let files = crate::sources(Path::new("src")).into_iter().map(|(path, text)| {
        let path = path.strip_prefix("src").unwrap().with_extension("");
        let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let lines: Vec<_> =
            text.lines().filter(|line| !line.trim_start().starts_with("//")).collect();
        (
            path.iter().map(|name| name.to_str().unwrap().to_owned()).collect::<ItemPath>(),
            lines.join("\n"),
        )
    });
    let is_test =
        |module: &ItemPath| module.iter().any(|name| name.ends_with("tests") || name == "fixture");
    files
        .filter(|(module, _)| {
            !is_test(module) && !["lib", "main", "internal"].contains(&&*module[0])
        })
        .collect()
}

/// Every path into the crate that each file names.
fn imports() -> BTreeMap<ItemPath, Vec<ItemPath>> {
    let files = files();
    let imports = files.iter().map(|(module, code)| {
        let children =
            files.keys().filter(|it| it.len() == module.len() + 1 && it.starts_with(module));
        let mut roots = vec![("crate", &[][..]), ("super", &module[..module.len() - 1])];
        roots.extend(children.map(|child| (child[module.len()].as_str(), &child[..])));
        let paths = roots.into_iter().flat_map(|(name, root)| paths_from(code, name, root));
        (module.clone(), paths.collect())
    });
    imports.collect()
}

/// The paths in `code` that begin with `name`, which stands for `root`. `a::{b, c}` gives two paths.
fn paths_from(code: &str, name: &str, root: &[String]) -> Vec<ItemPath> {
    let is_in_path = |c: char| c.is_alphanumeric() || c == '_' || c == ':';
    let mut paths = Vec::new();
    for (start, _) in code.match_indices(&format!("{name}::")) {
        if code[..start].ends_with(is_in_path) {
            continue;
        }
        let rest = &code[start + name.len()..];
        let (stem, rest) = rest.split_at(rest.find(|c| !is_in_path(c)).unwrap());
        let group = rest.strip_prefix('{').filter(|_| stem.ends_with("::"));
        for leaf in group.map_or("", |group| group.split('}').next().unwrap()).split(',') {
            let leaf = leaf.split_whitespace().next().unwrap_or_default();
            let names = stem.split("::").chain(leaf.split("::"));
            let names = names.filter(|name| !["", "self"].contains(name)).map(str::to_owned);
            paths.push(root.iter().cloned().chain(names).collect());
        }
    }
    paths.retain(|path: &ItemPath| !path.is_empty());
    paths
}
