//! Every input opens as PowerShell saves it, and is refused past its limit.

use std::fs;

use crate::extends::write;
use crate::sessions::{desk, run};

/// Returns a text as PowerShell saves it: with `>`, with `-Encoding BigEndianUnicode`, and with `-Encoding utf8`.
fn as_saved_on_windows(text: &str) -> [Vec<u8>; 3] {
    let text = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let utf16 = |bytes: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(bytes).collect();
    [utf16(u16::to_le_bytes), utf16(u16::to_be_bytes), text.clone().into_bytes()]
}

#[test]
fn a_file_from_powershell_gives_the_same_result() {
    let desk = desk();
    let setup = "mkdir all seen; cp same.yaml all/a.yaml; cp live.json seen/a.json; \
        sed 's/10.0.0/10.0.1/; s/prod-eu/b/' same.yaml >all/b.yaml; \
        sed 's/10.0.0/10.0.1/; s/0001d/0002d/' live.json >seen/b.json; \
        echo 'apiVersion: etcdplan/v1' >shared.yaml; echo 'extends: shared.yaml' >>replace.yaml; \
        printf 'b.yaml\\na.yaml\\n' >all/etcdplan-order.txt; echo all/a.yaml >changed; \
        etcdplan plan -f replace.yaml --live live.json -o plan.json";
    assert!(run(desk.path(), setup).ends_with("exit code 0\n\n"));
    fs::copy(
        "tests/released/a0fd078b/journals/skipped-restarts.jsonl",
        desk.path().join("run.jsonl"),
    )
    .unwrap();

    let plan = "etcdplan plan -f replace.yaml --live live.json";
    for (file, command) in [
        ("replace.yaml", plan),
        ("shared.yaml", plan),
        ("live.json", plan),
        ("plan.json", "etcdplan show plan.json"),
        ("run.jsonl", "etcdplan show run.jsonl"),
        ("all/etcdplan-order.txt", "etcdplan plan -f all --live seen"),
        ("changed", "etcdplan plan -f all --live seen --changed changed"),
    ] {
        let (text, clean) =
            (fs::read_to_string(desk.path().join(file)).unwrap(), run(desk.path(), command));
        assert!(clean.ends_with("exit code 0\n\n"), "{clean}");
        for bytes in as_saved_on_windows(&text) {
            write(&desk, file, bytes);
            assert_eq!(run(desk.path(), command), clean, "{file}");
        }
        write(&desk, file, text);
    }
}

#[test]
fn an_input_past_its_limit_is_refused_in_little_memory() {
    let desk = desk();
    write(
        &desk,
        "values.json",
        format!(r#"{{"formatVersion":"1","a":[{}0]}}"#, r#"{"a":0},"#.repeat(600_000)),
    );
    run(desk.path(), "etcdplan plan -f replace.yaml --live live.json -o plan.json");
    let plan = fs::read_to_string(desk.path().join("plan.json")).unwrap();
    let padding = format!(r#"{{"a":[{}0],"#, r#"{"a":{"a":{"a":0}}},"#.repeat(240_000));
    write(&desk, "padded.json", plan.replacen('{', &padding, 1));

    for (command, refusal) in [
        ("show padded.json", "changed after it was made"),
        ("validate - </dev/zero", "larger than 1 MiB"),
        ("plan -f same.yaml --live - </dev/zero", "larger than 64 MiB"),
        ("plan -f same.yaml --live live.json --changed - </dev/zero", "larger than 16 MiB"),
        ("status --endpoints https://127.0.0.1:1 --cacert /dev/zero", "larger than 4 MiB"),
        ("plan -f same.yaml --live values.json", "more than a million values"),
        ("show values.json", "more than a million values"),
        ("apply values.json --yes", "more than a million values"),
    ] {
        let told = run(desk.path(), &format!("ulimit -v 800000; etcdplan {command}"));
        assert!(told.contains(refusal) && told.ends_with("exit code 1\n\n"), "{command}: {told}");
    }
}

#[test]
fn a_variable_with_several_lines_blocks_only_changes() {
    let desk = desk();
    let file = fs::read_to_string(desk.path().join("same.yaml")).unwrap();
    let file = file.replace("10.0.0.", "127.99.0.");
    let with = |value: &str| {
        write(&desk, "env.yaml", format!("{file}host:\n  env:\n    A_PEM: |\n{value}"));
    };

    with("      one\n");
    assert!(run(desk.path(), "etcdplan validate env.yaml").ends_with("exit code 0\n\n"));
    with("      one\n      two\n");
    let told = run(desk.path(), "etcdplan plan -f env.yaml --live live.json");
    assert!(
        told.contains("`A_PEM` has several lines") && told.ends_with("exit code 1\n\n"),
        "{told}"
    );
    let told = run(desk.path(), "etcdplan status -f env.yaml");
    assert!(told.contains("[E0402]"), "{told}");
}
