//! An etcd that is newer than this release knows is never accepted in silence.

use std::fs;

use etcdplan::internal::{Finding, load};

use crate::data;
use crate::plans::inputs;
use crate::shared::data::inspect;

fn warnings(findings: &[Finding]) -> Vec<String> {
    findings.iter().filter(|it| it.code == "W0599").map(ToString::to_string).collect()
}

#[test]
fn a_plan_names_the_members_that_run_it() {
    let plan = inputs("voters=(m1*@3.99.1 m2@3.99.1 m3@3.99.0)", "m1 m2 m3").document();
    let [warning] = &warnings(&plan.findings)[..] else { panic!("{:?}", plan.findings) };
    assert!(warning.contains("does not know etcd 3.99"), "{warning}");
    assert!(warning.contains("m1, m2 and m3") && plan.applyable, "{warning}");

    let known = inputs("voters=(m1*@3.7.99 m2@3.7.99 m3@3.7.99)", "m1 m2 m3").document();
    assert_eq!(warnings(&known.findings), [""; 0]);
}

#[test]
fn the_file_is_valid_with_a_warning() {
    let file = fs::read_to_string("examples/replace.yaml").unwrap();
    let file = file.replace("name: prod-eu", "name: prod-eu\n  version: 3.99.0");
    let loaded = load("file.yaml", file.as_bytes()).unwrap();
    assert_eq!(warnings(&loaded.warnings).len(), 1, "{:?}", loaded.warnings);
}

/// etcd 3.8 writes no `.snap` files.
#[test]
fn its_data_is_not_called_damaged() {
    let folder = data::copy("3.7");
    let intact = inspect(folder.path(), None).unwrap().unwrap();
    fs::remove_file(data::part(folder.path(), "snap")).unwrap();
    assert!(inspect(folder.path(), None).unwrap().unwrap().flaw.is_some());

    let path = data::part(folder.path(), "db");
    let mut database = fs::read(&path).unwrap();
    for at in 0..database.len() {
        if database[at..].starts_with(b"3.7.0") {
            database[at + 2] = b'9';
        }
    }
    fs::write(path, database).unwrap();
    assert_eq!(inspect(folder.path(), None).unwrap().unwrap(), intact);
}
