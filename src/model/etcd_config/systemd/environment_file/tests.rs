use crate::model::etcd_config::fixture::Host;

fn host(text: &str) -> Host {
    Host::with_unit("EnvironmentFile=/etc/e\nExecStart=/usr/bin/etcd").and("/etc/e", text)
}

#[test]
fn a_file_is_read_by_the_rules_of_systemd() {
    for (text, expected) in [
        ("A=1\nB=2", "A=1 | B=2"),
        ("  A \t=  1 2 \t\n", "A=1 2"),
        ("A=1\r\nB=\"2\"\r\n", "A=1 | B=2"),
        ("A=1\rB=2\r", "A=1 | B=2"),
        ("# A=1\n; B=2\n  # C=3\nD=4 # five\n", "D=4 # five"),
        ("A=1\nA=2\n", "A=2"),
        ("A=1\nA=\n", ""),
        ("export A=1\nB\n1C=2\n=3\nD=4\n", "D=4"),
        ("A=one \\\n  two\n", "A=one   two"),
        ("A=one\\\r\nB=2\r\n", "A=one | B=2"),
        ("A=\"one\n  two\"\nB='one\\\ntwo'\n", "A=one\n  two | B=one\\\ntwo"),
        ("A=\"one \\\ntwo\"\n", "A=one two"),
        (r#"A="\" \\ \$ \` \n""#, r#"A=" \ $ ` \n"#),
        (r"A=\a\\\ ", r"A=a\ "),
        (r#"A={"maxsize":100}"#, r#"A={"maxsize":100}"#),
        (r#"A='a' "b" c"d""#, r#"A=abc"d""#),
        ("A=$B ${C} %H\n", "A=$B ${C} %H"),
        ("A=\"open\nB=2\n", "A=open\nB=2\n"),
        ("export A=\"one\nB=2\"\n", ""),
        ("# one \\\n# two\nA=1\n", "A=1"),
    ] {
        assert_eq!(host(text).shown(), expected, "{text:?}");
    }
}

#[test]
fn a_line_that_only_some_versions_of_systemd_read_is_refused() {
    let error = host("# one \\\nA=1\n").service().unwrap().etcd.unwrap_err();
    assert_eq!(error.file, "/etc/e");
    assert!(error.why.starts_with("a comment ends with a backslash"));
}

#[test]
fn an_edit_keeps_every_other_byte() {
    for (text, write, expected) in [
        ("# a\n A = 1 \r\nB=2", "A=x", "# a\n A = x \r\nB=2"),
        ("A='1'\n", "A=x y", "A='x y'\n"),
        ("A='1'\n", "A=it's", "A=\"it's\"\n"),
        ("A=\"1\"\n", r#"A={"a":"$\"}"#, "A=\"{\\\"a\\\":\\\"\\$\\\\\\\"}\"\n"),
        ("A=1\n", "A=x #y", "A=\"x #y\"\n"),
        ("A=\nB=\"\"\n", "A=x", "A=x\nB=\"\"\n"),
        ("A=\nB=\"\"\n", "B=x", "A=\nB=\"x\"\n"),
        ("A=one\\\n  two\nB=2\n", "A=x", "A=x\nB=2\n"),
        ("A=1\nA=2\n", "A=x", "A=1\nA=x\n"),
        ("A=1", "B=x", "A=1\nB=x\n"),
        ("A=1\\", "B=x", "A=1\\\n\nB=x\n"),
        ("  A=\"1\"\r\n", "B=x", "  A=\"1\"\r\n  B=\"x\"\r\n"),
        ("#B=1\nexport B=2\n", "B=x", "#B=1\nexport B=2\nB=x\n"),
        ("A=1\n# b\nB=2\r\nA=\"3\n4\"\n", "A", "# b\nB=2\r\n"),
        ("# \u{f7ff}\nA=1\n", "A=2", "# \u{f7ff}\nA=2\n"),
    ] {
        let mut host = host(text);
        host.write(&[write]).unwrap();
        assert_eq!(host.texts["/etc/e"], expected, "{text:?} {write}");
    }
}

#[test]
fn a_line_that_an_open_quote_would_swallow_is_not_written() {
    let error = host("A=\"open\n").write(&["B=2"]).unwrap_err();
    assert_eq!(error.why, "the edit would also change `A`");
}
