//! The topology file: what is valid, and how errors are reported.

use std::fs;
use std::path::PathBuf;

use etcdplan::internal::{
    Connect, Finding, Name, Observation, TopologyFile, Url, load, nearest, topology_file,
};

use crate::shared::notation::Notation as _;
use crate::shared::planning::PlanOptions;
use crate::shared::planning::build;

/// Every file in `bad/`, with all its findings.
#[test]
fn bad_files() {
    let files = fs::read_dir("tests/fast/bad").unwrap().map(|file| file.unwrap().path());
    let mut files: Vec<PathBuf> = files.collect();
    files.sort();
    let told = files.iter().map(|path| {
        let findings = match load("file.yaml", &fs::read(path).unwrap()) {
            Ok(TopologyFile { warnings, .. }) => warnings,
            Err(findings) => findings,
        };
        let name = path.file_stem().unwrap().to_str().unwrap();
        assert!(findings.iter().any(|it| name.starts_with(&*it.code)), "{name}: {findings:?}");
        format!("# {name}\n{}", findings.iter().map(tell).collect::<String>())
    });
    let told: String = told.collect();
    crate::compare("bad.txt", include_str!("bad.txt"), &told);
}

fn tell(finding: &Finding) -> String {
    let places = finding.at.iter().map(|at| format!(" {}:{}", at.line, at.column));
    let places: String = places.collect();
    let lines = finding.lines().skip(1);
    let lines = lines.map(|line| format!("    {}\n", line.as_str()));
    let message = finding.message.as_str();
    format!("  {}{places}: {message}\n{}", finding.code, lines.collect::<String>())
}

/// Hostile input is refused without a crash or a hang.
#[test]
fn hostile_files() {
    const HEAD: &str = "# etcdplan/v1\n";
    const MIB: usize = (1 << 20) - HEAD.len();
    let large = |part: &str| part.repeat(MIB / part.len());
    let bomb = (1..12).fold("a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n".to_owned(), |text, n| {
        let before = vec![format!("*a{}", n - 1); 10].join(", ");
        text + &format!("a{n}: &a{n} [{before}]\n")
    });
    for text in [
        bomb,
        large("["),
        large("{a: "),
        large("? "),
        (0..1400).map(|n| " ".repeat(n) + "a:\n").collect(),
        "a: &a [*a]".to_owned(),
        "<<: *a\n<<: [1]\n".to_owned(),
        "a: \0\n".to_owned(),
        "!!binary a: !<x> b\nc: !!float x\nd: !!int [1]".to_owned(),
        "1: a\n[a]: b\n{a: b}: c\n? \n: d".to_owned(),
        "a: [1e999, .nan, -.inf, 99999999999999999999999999999999999999999, 0o7, 0x]".to_owned(),
        "host: { env: { \"A/B=\": x, \"~1#\": 1 } }".to_owned(),
        "|".to_owned(),
        large("\"\" "),
        large("%\n"),
    ] {
        load("file.yaml", (HEAD.to_owned() + &text).as_bytes()).unwrap_err();
    }
}

/// An empty id would silently disable the check for the wrong cluster, so it is an error.
#[test]
fn an_id_without_a_value_is_refused() {
    let file = fs::read_to_string("examples/replace.yaml").unwrap();
    for value in ["", " null", " .inf", " ~"] {
        let text = file.replace("name: prod-eu", &format!("name: prod-eu\n  id:{value}"));
        let errors = load("file.yaml", text.as_bytes()).unwrap_err();
        let codes: Vec<_> = errors.iter().map(|error| &*error.code).collect();
        assert_eq!(codes, ["E0106"], "id:{value}");
    }
}

#[test]
fn an_address_is_short_for_both_urls() {
    let topology = |more: &str, member: &str| {
        let head = "apiVersion: etcdplan/v2\ncluster: { name: a }\ndriver: { kind: ssh }";
        let text = format!("{head}\n{more}\nmembers:\n  - {{ name: m1, {member} }}\n");
        load("file.yaml", text.as_bytes()).unwrap().topology
    };
    let urls = |at: &str| format!("peerURLs: ['{at}:2380'], clientURLs: ['{at}:2379']");
    let tls = "tls: { ca: ca.crt, caKey: ca.key }";
    let spelled_out = format!("{tls}\nconnect: {{ via: ssh, credentials: host }}");

    assert_eq!(topology("", "address: a.example"), topology("", &urls("http://a.example")));
    assert_eq!(
        topology(tls, "address: '2001:db8::1'"),
        topology(&spelled_out, &urls("https://[2001:db8::1]"))
    );
}

#[test]
fn an_adopted_cluster_has_no_changes() {
    let connect = Connect { ca_file: Some("pki/ca.crt".to_owned()), ..Connect::default() };
    for live in [
        "voters=(m1* m2 m3)",
        "voters=(m1* m2)",
        "voters=(m1* m2 m3) learners=(m4)",
        "voters=(m1* m2! m3)",
    ] {
        let live: Observation = live.notation();
        let (text, warnings) = adopt(&live, Some("prod: eu"), &connect);
        assert_eq!(warnings, []);
        let file =
            load("adopted.yaml", text.as_bytes()).unwrap_or_else(|e| panic!("{e:?}\n{text}"));
        assert_eq!(file.topology.connect, connect);
        let plan = build(&file.topology, &live, &PlanOptions::default());
        assert!(plan.applyable && plan.steps.is_empty(), "{text}{:?}", plan.steps);
    }
}

/// Kubernetes charts make every member also advertise the shared service URL.
#[test]
fn members_behind_a_service() {
    let mut live: Observation = "voters=(m1* m2 m3)".notation();
    let service = Url::observed("http://10.0.0.99:2379");
    for member in &mut live.members {
        member.client_urls = [&service].into_iter().chain(&member.client_urls).cloned().collect();
    }
    let (text, warnings) = adopt(&live, Some("prod-eu"), &Connect::default());
    assert_eq!((warnings, text.matches(service.as_str()).count()), (vec![], 3));
    let plan = |text: &str| {
        build(&load("file.yaml", text.as_bytes()).unwrap().topology, &live, &PlanOptions::default())
    };
    assert_eq!(plan(&text).steps, []);
    // m3 need not free the service URL first. Nor is it used as m3's host, or as a listen address.
    let replaced = plan(&text.replace("m3", "m4").replace("10.0.0.3:", "10.0.0.4:"));
    assert_eq!(replaced.steps[0].action.to_string(), "addLearner m4");
    assert_eq!(replaced.topology.place_of(&live.members[2]).host, "10.0.0.3");
    let listens = &replaced.topology.member("m4").unwrap().host.listen_client_urls;
    assert_eq!(listens.to_string(), "http://10.0.0.4:2379");
}

/// An invalid name, a duplicate name, and a member that never started.
#[test]
fn what_a_file_cannot_say_is_made_up_and_told() {
    let mut live: Observation = "voters=(m1* m2 m3 m4?)".notation();
    live.members[1].name = Some("a=b\n# ".into());
    live.members[2].name = Some(Name::from("m1"));
    let (text, warnings) = adopt(&live, None, &Connect::default());
    assert_eq!(warnings.len(), 3);
    crate::compare("adopted.yaml", include_str!("adopted.yaml"), &text);
    load("adopted.yaml", text.as_bytes()).unwrap();
}

/// `BLESS=1 cargo test schemas` updates the schema files.
#[test]
fn schemas() {
    let schemas = [
        ("topology.v1", etcdplan::internal::file_schema()),
        ("plan.v2", schemars::schema_for!(etcdplan::internal::Plan)),
        ("observation.v2", schemars::schema_for!(etcdplan::internal::Recording)),
        ("result.v1", etcdplan::internal::result_schema()),
    ];
    for (name, schema) in schemas {
        let file = format!("../../schemas/{name}.json");
        let there = fs::read_to_string(format!("schemas/{name}.json")).unwrap_or_default();
        let text = serde_json::to_string_pretty(&schema).unwrap() + "\n";
        crate::compare(&file, &there, &text);
    }
}

/// `null` removes an inherited variable.
#[test]
fn the_schema_accepts_null_for_a_shared_variable() {
    let schema = etcdplan::internal::file_schema();
    for field in ["env", "vars"] {
        let at = format!("/$defs/HostDefaults/properties/{field}/additionalProperties/type");
        let kinds = schema.pointer(&at).unwrap().as_array().unwrap();
        assert!(kinds.contains(&"null".into()), "{field}: {kinds:?}");
    }
}

#[test]
fn unquoted_variables_are_taken_as_written() {
    let file = include_str!("bad/W0207-wrong-type.yaml")
        .replace("ETCD_QUOTA_BACKEND_BYTES: 8GB", "A: &a 0x10, B: 1.10, C: True, D: 1e3, E: *a");
    let env = load("file.yaml", file.as_bytes()).unwrap().topology.host.env;
    assert_eq!(env.into_values().collect::<Vec<_>>(), ["0x10", "1.10", "True", "1e3", "0x10"]);
}

#[test]
fn a_wrong_value_refuses_even_a_plan_that_starts_no_member() {
    let live: Observation = "voters=(m1* m2 m3)".notation();
    for members in ["m1 m2 m3", "m1 m2 m4"] {
        let mut file: etcdplan::internal::Topology = members.notation();
        file.members[2].host.env.insert("ETCD_QUOTA_BACKEND_BYTES".into(), "8GB".into());
        let plan = build(&file, &live, &PlanOptions::default());
        assert!(!plan.applyable && plan.findings.iter().any(|found| found.code == "E0528"));
    }
}

#[test]
fn settings_must_fit_each_other() {
    const PERSIST: &str = "EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT_PERSIST=true";
    let codes = |driver: &str, version: &str, settings: &str| {
        let live = format!("voters=(m1*@{version} m2@{version} m3@{version})").notation();
        let mut file: etcdplan::internal::Topology = "m1 m2 m4".notation();
        file.driver = serde_yaml::from_str(&format!("kind: {driver}")).unwrap();
        for (name, value) in settings.split(' ').filter_map(|setting| setting.split_once('=')) {
            file.members[2].host.env.insert(format!("ETCD_{name}"), value.into());
        }
        let plan = build(&file, &live, &PlanOptions::default());
        let codes = plan.findings.iter().map(|found| &*found.code);
        let codes: String = codes.filter(|code| ["E0528", "W0590"].contains(code)).collect();
        assert_eq!(plan.applyable, codes != "E0528");
        codes
    };
    for (wrong, remedy, may_be_on_host) in [
        ("HEARTBEAT_INTERVAL=500", "ELECTION_TIMEOUT=2_500", true),
        ("HEARTBEAT_INTERVAL=500 ELECTION_TIMEOUT=2499", "ELECTION_TIMEOUT=2500", false),
        ("HEARTBEAT_INTERVAL=0", "HEARTBEAT_INTERVAL=1", false),
        ("ELECTION_TIMEOUT=50001", "ELECTION_TIMEOUT=50000", false),
        ("TLS_MIN_VERSION=TLS1.3 TLS_MAX_VERSION=TLS1.2", "TLS_MIN_VERSION=TLS1.2", false),
        ("TLS_MIN_VERSION=TLS1.3 CIPHER_SUITES=TLS_AES_128_GCM_SHA256", "CIPHER_SUITES=", false),
        (PERSIST, "EXPERIMENTAL_ENABLE_LEASE_CHECKPOINT=true", true),
        (
            "FEATURE_GATES=LeaseCheckpointPersist=true",
            "FEATURE_GATES=LeaseCheckpointPersist=true,LeaseCheckpoint=true",
            false,
        ),
        (
            "FEATURE_GATES=LeaseCheckpoint=false,AllAlpha=true",
            "FEATURE_GATES=AllAlpha=true,LeaseCheckpointPersist=true",
            false,
        ),
        ("LOG_OUTPUTS=default,etcd.log", "LOG_OUTPUTS=stderr,etcd.log", false),
        ("CIPHER_SUITES=AES128-SHA", "CIPHER_SUITES=TLS_RSA_WITH_AES_128_CBC_SHA", false),
        ("AUTH_TOKEN=jwt", "AUTH_TOKEN=jwt,pub-key=a,priv-key=b,sign-method=RS256", false),
        ("ENABLE_LOG_ROTATION=true", "LOG_OUTPUTS=/var/log/etcd.log", true),
    ] {
        let expected = if may_be_on_host { ["E0528", "W0590", ""] } else { ["E0528"; 3] };
        assert_eq!(
            ["process", "manual", "ssh"].map(|driver| codes(driver, "3.6.16", wrong)),
            expected,
            "{wrong}"
        );
        assert_eq!(codes("process", "3.6.16", &format!("{wrong} {remedy}")), "", "{remedy}");
    }
    let v2 = |version| codes("process", version, "ENABLE_V2=true V2_DEPRECATION=write-only");
    assert_eq!(["3.4.23", "3.5.30"].map(v2), ["", "E0528"]);
    // This version ignores the variable.
    assert_eq!(codes("process", "3.7.0", PERSIST), "");
}

#[test]
fn aliases_cannot_exhaust_memory() {
    let error = |anchor: &str, aliases: usize| {
        let text = format!("apiVersion: etcdplan/v1\n{anchor}\nb: [{}]\n", "*a, ".repeat(aliases));
        load("file.yaml", text.as_bytes()).unwrap_err()[0].message.as_str().to_owned()
    };
    let (text, list) = ("x".repeat(800_000), "x,".repeat(10_000));
    for (anchor, aliases) in [
        (format!("a: &a {text}"), 30_000),
        (format!("? &a {text}\n: a"), 30_000),
        (format!("a: &a\n  ? {text}\n  : a"), 30_000),
        (format!("a: &a [{list}]"), 10_000),
        ("a: &a [*a]".to_owned(), 1),
    ] {
        assert_eq!(error(&anchor, aliases), "YAML aliases expand the file to more than 2 MiB");
    }
    // Only libyaml reads this syntax.
    assert!(error(&format!("c: [sh, -]\na: &a [{list}]"), 10_000).starts_with("invalid YAML"));
}

#[test]
fn a_word_is_meant_that_is_near() {
    let fields = ["clientURLs", "name", "peerURLs"];
    assert_eq!(nearest("peerURL", fields), Some("peerURLs"));
    assert_eq!(nearest("clienturl", fields), Some("clientURLs"));
    assert_eq!(nearest("nmae", fields), Some("name"));
    assert_eq!(nearest("address", fields), None);
    assert_eq!(nearest(&"name".repeat(20), fields), None);
    // Of two that are as near, always the same.
    assert_eq!(nearest("b", ["c", "a"]), Some("a"));
}

#[test]
fn refresh_accepts_the_ssh_driver_in_upper_case() {
    let without_driver = include_str!("bad/E0124-refresh-without-ssh.yaml");
    let file = format!("{without_driver}driver: {{ kind: SSH }}\n");
    assert!(load("t.yaml", file.as_bytes()).is_ok());
}

fn adopt(live: &Observation, name: Option<&str>, connect: &Connect) -> (String, Vec<Finding>) {
    topology_file(live, Some(&<_>::default()), name, connect, &<_>::default(), None)
}

#[test]
fn an_unknown_field_is_answered_with_all_that_the_schema_allows() {
    let text = "apiVersion: etcdplan/v2\ncluster: { name: a }\nusers: []\n\
                members: [{ name: a, address: a.example, users: [] }]";
    let errors = load("file.yaml", text.as_bytes()).unwrap_err();
    let schema = etcdplan::internal::file_schema();
    assert_eq!(errors.len(), 2, "{errors:?}");
    for (error, at) in errors.iter().zip(["/properties", "/$defs/MemberSpec/properties"]) {
        for field in schema.pointer(at).unwrap().as_object().unwrap().keys() {
            assert!(error.to_string().contains(&format!("`{field}`")), "{field}: {error}");
        }
    }
}

#[test]
fn the_warning_about_v2_keys_ends_with_the_upgrade() {
    let text = "apiVersion: etcdplan/v2\ncluster: { name: a, version: 3.6.16 }\n\
                host: { env: { ETCD_ENABLE_V2: true } }\nmembers: [{ name: m1, address: 10.0.0.1 }]";
    let file = load("file.yaml", text.as_bytes()).unwrap();
    for (version, warns) in [("3.5.0", true), ("3.6.0", false)] {
        let live = Observation { version: version.parse().ok(), .."voters=(m1*)".notation() };
        let options = PlanOptions { warnings: file.warnings.clone(), ..PlanOptions::default() };
        let plan = build(&file, &live, &options);
        assert_eq!(plan.findings.iter().any(|it| it.code == "W0203"), warns, "{version}");
    }
}
