//! The structure of `src/`: each folder imports only those below it, and no files import each other in a circle.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use petgraph::algo::tarjan_scc;
use petgraph::graph::DiGraph;

/// A path below `crate`, such as `["plan", "order", "Order"]`.
type ItemPath = Vec<String>;

/// A line with this text marks the `pub use` statements below it, which may lead to any folder.
const RELEASED_PATHS: &str = "of earlier releases.";

const ARCHITECTURE: &str = include_str!("../../docs/internals/architecture.md");

/// The table of layers defines the order.
#[test]
fn each_folder_imports_only_those_below_it() {
    let rows = ARCHITECTURE.lines().filter_map(|it| it.strip_prefix("| `"));
    let layers: Vec<&str> = rows.filter_map(|row| Some(row.split_once("/` |")?.0)).collect();
    let entries = fs::read_dir("src").unwrap().map(|entry| entry.unwrap().path());
    let folders: BTreeSet<_> = entries.filter(|path| path.is_dir()).collect();
    assert_eq!(folders, layers.iter().map(|name| Path::new("src").join(name)).collect());
    assert_eq!(layers.len(), 19);

    for (module, imports) in imports() {
        let layer = layers.iter().position(|name| *name == module[0]);
        let allowed = &layers[layer.unwrap_or_else(|| panic!("{module:?} is in no folder"))..];
        for path in imports {
            assert!(allowed.contains(&&*path[0]), "{module:?} imports {path:?}");
        }
    }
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

/// Every path into the crate that each file names, outside its tests.
fn imports() -> BTreeMap<ItemPath, Vec<ItemPath>> {
    let files = crate::sources(Path::new("src")).into_iter().map(|(path, text)| {
        let path = path.strip_prefix("src").unwrap().with_extension("");
        (path.iter().map(|name| name.to_str().unwrap().to_owned()).collect::<ItemPath>(), text)
    });
    let mut files: BTreeMap<_, _> = files.collect();
    files.retain(|module, _| !["lib", "main", "internal"].contains(&&*module[0]));
    let imports = files.iter().map(|(module, text)| {
        let code = code(text);
        let children =
            files.keys().filter(|it| it.len() == module.len() + 1 && it.starts_with(module));
        let mut roots = vec![("crate", &[][..]), ("super", &module[..module.len() - 1])];
        roots.extend(children.map(|child| (child[module.len()].as_str(), &child[..])));
        let paths = roots.into_iter().flat_map(|(name, root)| paths_from(&code, name, root));
        (module.clone(), paths.collect())
    });
    imports.collect()
}

/// A file without its comments, its inline tests and its released paths.
fn code(text: &str) -> String {
    let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let is_released = |block: &&str| {
        block.starts_with("// The path") && block.lines().next().unwrap().ends_with(RELEASED_PATHS)
    };
    let lines = text.split("\n\n").filter(|block| !is_released(block)).flat_map(str::lines);
    lines.filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n")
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
