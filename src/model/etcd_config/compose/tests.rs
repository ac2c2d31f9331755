use crate::model::etcd_config::fixture::{Host, shown, writes};
use crate::model::etcd_config::{
    ComposeProject, ComposeService, FetchedFiles, HostConfigError, SettingSyntax,
};

const FILE: &str = "/srv/kv/compose.yaml";
const OVERRIDE: &str = "/srv/kv/compose.override.yml";
const DOT_ENV: &str = "/srv/kv/.env";
const ENV: &str = "/srv/kv/e";

const ANCHORS: &str = "\
x-token: &token --initial-cluster-token=t
x-base: &base
  image: etcd:1
  environment: &env
    GOGC: 50
  command: [etcd, *token]
services:
  etcd:
    <<: *base
  second:
    <<: [{image: 'etcd:2'}, *base]
    environment:
      <<: *env
      ETCD_NAME: b
";

impl Host {
    /// A host whose service `etcd` has these lines after its image.
    pub(in crate::model::etcd_config) fn with_compose(lines: &str) -> Self {
        let lines = lines.replace('\n', "\n    ");
        Self::new(&[(FILE, &format!("services:\n  etcd:\n    image: etcd:1\n    {lines}\n"))])
    }

    pub(in crate::model::etcd_config) fn composed(
        &self,
    ) -> Result<Vec<ComposeService>, HostConfigError> {
        let (project, files) = self.project();
        project.services(&files, &[])
    }

    pub(in crate::model::etcd_config) fn write_compose(
        &mut self,
        settings: &[&str],
    ) -> Result<Vec<String>, HostConfigError> {
        let (project, files) = self.project();
        let writes = writes(&self.first().stored?, settings);
        let edited = self.save(project.edit("etcd", &files, &writes)?);
        assert!(edited.iter().all(|file| writes.iter().any(|write| write.place.file == *file)));
        Ok(edited)
    }

    fn project(&self) -> (ComposeProject, FetchedFiles) {
        let find = |files: &FetchedFiles| ComposeProject::in_directory("/srv/kv", files);
        let (files, trips) =
            self.fetch(|files| drop(find(files).map(|project| project.services(files, &[]))));
        assert!(trips <= 2);
        (find(&files).unwrap(), files)
    }

    fn first(&self) -> ComposeService {
        self.composed().unwrap().remove(0)
    }

    fn settings(&self) -> String {
        shown(&self.first().stored.unwrap()).replace(" | image=etcd:1", "")
    }
}

#[test]
fn a_project_is_found_and_named_as_compose_does() {
    assert_eq!(ComposeProject::in_directory("/srv/kv", &FetchedFiles::default()), None);
    let host = Host::with_compose("").and("/srv/kv/docker-compose.yml", "");
    assert_eq!(host.project().0.name, "kv");
    let host = host.and(OVERRIDE, "name: ${N:-store}");
    assert_eq!(host.project().0.files, [FILE, OVERRIDE]);
    assert_eq!(host.project().0.name, "store");
    let host = host.and(DOT_ENV, "COMPOSE_PROJECT_NAME=p\nCOMPOSE_FILE=gone.yml");
    assert_eq!(host.project().0.name, "p");
    assert_eq!(host.composed().unwrap_err().file, "/srv/kv/gone.yml");
}

#[test]
fn each_form_gives_what_etcd_gets() {
    for (lines, expected) in [
        (
            "environment: {A: yes, B: True, C: 0x10, D: 1.50, N: }",
            "A=yes | B=true | C=16 | D=1.5 | N=m1",
        ),
        ("environment:\n- A=\"$$N\"\n- B=${E:-${N}}${E-x}${U:+y}$N", "A=\"$N\" | B=m1m1"),
        ("env_file: e\nenvironment: [D=1]", "A=a#b | B=$N | C=m1\na#b | D=1"),
        ("env_file: [{path: gone, required: false}]\ncommand: --name a", "name=a"),
        ("entrypoint: etcd -name 'a b'\ncommand: [--max-wals, '3']", "max-wals=3 | name=a b"),
        ("command: etcd --config-file /in/c\nvolumes: [.:/in]", "config-file=/in/c | name=c"),
    ] {
        let host = Host::with_compose(lines)
            .and(DOT_ENV, "N=m1\nE=\n")
            .and(ENV, "# note\nD=0\nexport A=a#b # note\r\nB='$N'\nC: \"$N\\n${A}\"")
            .and("/srv/kv/c", "name: c");
        assert_eq!(host.settings(), expected);
    }
    let both = Host::with_compose("command: etcd --name=a\nenvironment: [ETCD_NAME=a]");
    assert_eq!(both.first().faults.len(), 1);
}

#[test]
fn clients_and_proxies_are_not_listed() {
    for command in [
        "etcd gateway start",
        "grpc-proxy start",
        "etcdctl get etcd",
        "sleep infinity",
        "sh -c 'nc -z etcd 2379 && etcdctl --endpoints etcd:2379 put a b'",
    ] {
        assert!(Host::with_compose(&format!("command: {command}")).composed().unwrap().is_empty());
    }
}

#[test]
fn what_is_uncertain_is_refused_without_its_value() {
    for (lines, why) in [
        ("command: sh -c 'sleep 1; etcd --name secret'", "through `sh`"),
        ("command: etcd --name secret > log", "operator"),
        ("command: etcd --name ${HOST}", "`HOST`"),
        ("environment: [A=a$secret]", "a variable"),
        ("environment: [ETCD_NAME]", "`ETCD_NAME`"),
        ("extends: secret", "`extends`"),
        ("volumes_from: [secret]", "`volumes_from`"),
        ("volumes: ['~/secret:/d']", "`~`"),
        ("deploy: {replicas: 3}", "replica"),
        ("env_file: e\nenvironment: [A=secret]", "refers to it"),
        ("env_file: gone", "does not exist"),
    ] {
        let refusal =
            Host::with_compose(lines).and(ENV, "A=1\nB=$A").first().stored.unwrap_err().why;
        assert!(refusal.contains(why) && !refusal.contains("secret"), "{refusal}");
    }
    let built = Host::new(&[(FILE, "services: {etcd: {build: .}}")]);
    assert!(built.first().stored.unwrap_err().why.contains("`image`"));
    let doubling = (0..30)
        .map(|n| format!("x-{n}: &a [*a{n}, *a{n}]\n").replace("&a", &format!("&a{}", n + 1)));
    for text in [
        "include: [a]",
        "a: 1\n---\nb: 1",
        "a: &a [*a]",
        &format!("x: &a0 1\n{}", doubling.collect::<String>()),
    ] {
        assert!(Host::new(&[(FILE, text)]).composed().is_err());
    }
}

#[test]
fn an_edit_keeps_the_layout() {
    let settings = ["name=b", "cors", "max-wals=3"];
    let check = |before: &str, after: &str| {
        let mut host = Host::with_compose(before);
        host.write_compose(&settings).unwrap();
        assert_eq!(host.texts, Host::with_compose(after).texts);
    };
    check("init: true", "init: true\nenvironment:\n  ETCD_NAME: b\n  ETCD_MAX_WALS: \"3\"");
    check(
        "environment:\n  - ETCD_NAME=a # n\n  - ETCD_CORS=c",
        "environment:\n  - ETCD_NAME=b # n\n  - ETCD_MAX_WALS=3",
    );
    check(
        "entrypoint: [etcd, --name, a, --cors, c]",
        "entrypoint: [etcd, --name, b, --max-wals, \"3\"]",
    );
    check("command: '--cors c  --name=${N:-\"x y\"}' # n", "command: '--name=b --max-wals=3' # n");
    for header in ["", " >", " >- # n", " |"] {
        check(
            &format!("command:{header}\n  etcd\n  --name a\n  --cors c\n# n\ninit: true"),
            &format!("command:{header}\n  etcd\n  --name b\n  --max-wals 3\n# n\ninit: true"),
        );
    }
}

#[test]
fn no_flag_replaces_the_command_of_the_image() {
    let stored = Host::with_compose("").first().stored.unwrap();
    assert!(stored.for_flags.iter().all(|place| place.syntax == SettingSyntax::ComposeVariable));
}

#[test]
fn an_anchor_is_overridden_in_the_service_or_refused() {
    let mut host = Host::new(&[(FILE, ANCHORS)]);
    host.write_compose(&["GOGC=80", "initial-cluster-token=u", "image=etcd:3"]).unwrap();
    assert_eq!(host.settings(), "initial-cluster-token=u | GOGC=80 | image=etcd:3");
    let second = host.composed().unwrap().remove(1).stored.unwrap();
    assert_eq!(shown(&second), "initial-cluster-token=t | name=b | GOGC=50 | image=etcd:2");

    for other in ["{<<: *e}", "{extends: etcd}"] {
        let text = format!("services:\n  etcd: &e\n    image: etcd:1\n  other: {other}\n");
        let refusal = Host::new(&[(FILE, &text)]).write_compose(&["name=b"]).unwrap_err();
        assert!(refusal.why.contains("`other`"));
    }
}

#[test]
fn an_env_file_is_edited_only_if_no_other_service_has_it() {
    let mut own = Host::with_compose("env_file: e").and(ENV, "ETCD_NAME='a' # n\nETCD_CORS=c\n");
    let other = "services: {other: {image: app, env_file: link}}";
    let mut shared = own.clone().and(OVERRIDE, other).link("/srv/kv/link", ENV);
    let settings = ["name=b", "cors", "max-wals=3"];
    assert_eq!(own.write_compose(&settings).unwrap(), [ENV]);
    assert_eq!(own.texts[ENV], "ETCD_NAME='b' # n\nETCD_MAX_WALS=3\n");
    assert_eq!(shared.write_compose(&settings).unwrap(), [FILE]);
    assert_eq!(shared.settings(), own.settings());
}

#[test]
fn a_removal_in_an_override_does_not_bring_an_earlier_value_back() {
    let mut host = Host::with_compose("environment: [ETCD_NAME=a, GOGC=50]")
        .and(OVERRIDE, "services:\n  etcd:\n    environment:\n      ETCD_NAME: b\n");
    assert_eq!(host.write_compose(&["name"]).unwrap(), [OVERRIDE]);
    assert_eq!(host.settings(), "GOGC=50");
}

#[test]
fn a_template_gives_the_same_container_without_other_files() {
    let overriding = "\
services:
  etcd: {volumes: ['data:/d', {type: volume, source: wal, target: /w}], restart: always}
  other: {image: app, volumes: ['other:/o']}
volumes: {data: , wal: {external: true}, other: }
secrets: {key: {file: k}}
";
    let lines = "volumes: [./old:/d, ../tls:/t:ro, /x]\nsecrets: [key]\ndepends_on: [other]\nenv_file: e\n\
                 ports: [1, 7:7/udp, '127.0.0.1:2379-2380:2379-2380', {target: 2, published: '9'}]\ncommand: etcd --name $N";
    let host = Host::with_compose(lines)
        .and(OVERRIDE, overriding)
        .and(ENV, "A='$x: #'")
        .and(DOT_ENV, "N=a");
    let container = host.first().container;
    assert_eq!(container.published_ports, [2379, 2380, 9]);
    let mounts: Vec<_> =
        container.mounts.iter().map(|mount| [&mount.host, &mount.container]).collect();
    assert_eq!(mounts, [["/srv/tls", "/t"], ["/srv/kv/k", "/run/secrets/key"]]);
    let volumes: Vec<_> = container.volumes.iter().map(|volume| volume.name.as_deref()).collect();
    assert_eq!(volumes, [None, Some("kv_data"), Some("wal")]);

    let (project, files) = host.project();
    let template = project.template("etcd", &files).unwrap();
    assert!(!template.contains("other"));
    let mut new = Host::new(&[(FILE, &template)]);
    assert_eq!(new.first().container, container);
    new.write_compose(&["name=b", "GOGC=50"]).unwrap();
    assert_eq!(new.settings(), "A=$x: # | name=b | GOGC=50");
}
