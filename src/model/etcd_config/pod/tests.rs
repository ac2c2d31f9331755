use super::*;
use crate::model::etcd_config::fixture::{Host, shown, writes};

const PATH: &str = "/etc/kubernetes/manifests/etcd.yaml";
const KUBEADM: &str = include_str!("kubeadm.yaml");

fn manifest(container: &str) -> String {
    let mount = "volumeMounts: [{name: v, mountPath: /in, subPath: sub}]";
    let volume = "volumes: [{name: v, hostPath: {path: /out}}]";
    let container = container.replace('\n', "\n    ");
    format!("kind: Pod\nspec:\n  {volume}\n  containers:\n  - {mount}\n    {container}\n")
}

fn read(text: &str) -> Option<EtcdPod> {
    EtcdPod::read(PATH, text, &FetchedFiles::default())
}

fn edited(text: &str, settings: &[&str]) -> String {
    let writes = writes(&read(text).unwrap().stored.unwrap(), settings);
    let edits = EtcdPod::edit(PATH, text, &FetchedFiles::default(), &writes);
    edits.unwrap_or_else(|error| panic!("{text} {settings:?}: {error:?}")).remove(0).text
}

#[test]
fn the_manifest_of_kubeadm_is_read() {
    let pod = read(KUBEADM).unwrap();
    let expected = "advertise-client-urls=https://10.0.0.1:2379 | client-cert-auth=true | \
        data-dir=/var/lib/etcd | name=m1 | trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt | \
        image=registry.k8s.io/etcd:3.5.21-0 | startupProbe.failureThreshold=24";
    assert_eq!(shown(&pod.stored.unwrap()), expected);
    assert_eq!(BindMount::on_host(&pod.mounts, "/var/lib/etcd").unwrap(), "/srv/etcd");
    assert_eq!(pod.probes.to_string(), "http://127.0.0.1:2381");
}

#[test]
fn the_manifest_of_kubeadm_is_edited() {
    for (write, old, new) in [
        ("name=m2", "--name=m1", "--name=m2"),
        ("name", "    - --name=m1\n", ""),
        ("max-wals=5", "ca.crt\n", "ca.crt\n    - --max-wals=5\n"),
        ("cors=$(a) #b", "ca.crt\n", "ca.crt\n    - \"--cors=$$(a) #b\"\n"),
        ("advertise-client-urls=https://10.0.0.2:2379", "10.0.0.1", "10.0.0.2"),
        ("image=registry.k8s.io/etcd:3.6.4-0", "3.5.21", "3.6.4"),
        ("startupProbe.failureThreshold=8640", ": 24", ": 8640"),
        (
            "GOGC=50",
            "  hostNetwork",
            "    env:\n    - name: GOGC\n      value: \"50\"\n  hostNetwork",
        ),
    ] {
        assert_eq!(edited(KUBEADM, &[write]), KUBEADM.replace(old, new), "{write}");
    }
    let same = writes(&read(KUBEADM).unwrap().stored.unwrap(), &["name=m1"]);
    assert_eq!(EtcdPod::edit(PATH, KUBEADM, &FetchedFiles::default(), &same).unwrap(), []);
}

#[test]
fn a_manifest_in_json_stays_json() {
    let json = serde_yaml::from_str::<serde_json::Value>(KUBEADM).unwrap();
    let writes = ["name", "max-wals=5", "GOGC=50", "GOMAXPROCS=2", "data-dir=/d"];
    let expected: serde_json::Value = serde_yaml::from_str(&edited(KUBEADM, &writes)).unwrap();
    for text in [json.to_string(), format!("{json:#}")] {
        assert_eq!(
            serde_json::from_str::<serde_json::Value>(&edited(&text, &writes)).unwrap(),
            expected
        );
    }
}

#[test]
fn arguments_and_variables_are_read_as_the_kubelet_gives_them() {
    let container = "command: [/bin/etcd, --name, $(N)-$$(N)-$(NONE)]\nargs: [--cors=b]\nenv:\n\
        - {name: N, value: a}\n- {name: ETCD_DATA_DIR, value: /$(N)}\n- {name: IP, valueFrom: {}}";
    let text = manifest(container);
    assert_eq!(
        shown(&read(&text).unwrap().stored.unwrap()),
        "cors=b | data-dir=/a | name=a-$(N)-$(NONE)"
    );
    for (write, old, new) in [
        ("name=c", "$(N)-$$(N)-$(NONE)", "c"),
        ("name", ", --name, $(N)-$$(N)-$(NONE)", ""),
        ("wal-dir=/w", "--cors=b", "--cors=b, --wal-dir=/w"),
        ("data-dir=/d", "/$(N)}", "/d}"),
        ("data-dir", "    - {name: ETCD_DATA_DIR, value: /$(N)}\n", ""),
    ] {
        assert_eq!(edited(&text, &[write]), text.replace(old, new), "{write}");
    }
}

#[test]
fn a_configuration_file_is_found_through_the_mounts() {
    let text = manifest("image: etcd:1\ncommand: [etcd, --config-file=/in/c]");
    let mut host = Host::new(&[("/out/sub/c", "name: a\n")]);
    let (files, _) = host.fetch(|files| drop(EtcdPod::read(PATH, &text, files)));
    let stored = EtcdPod::read(PATH, &text, &files).unwrap().stored.unwrap();
    let edits = EtcdPod::edit(PATH, &text, &files, &writes(&stored, &["image=etcd:2", "name=b"]));
    assert_eq!(host.save(edits.unwrap()), ["/out/sub/c", PATH]);
    assert_eq!(host.texts["/out/sub/c"], "name: b\n");
}

#[test]
fn other_pods_are_not_etcd() {
    for container in [
        "image: k8s.io/kube-apiserver:v1\ncommand: [kube-apiserver, --etcd-servers=https://etcd:2379]",
        "image: k8s.io/etcd:3.5\ncommand: [etcdctl, defrag]",
        "image: k8s.io/etcd:3.5\ncommand: [etcd, grpc-proxy, start]",
        "image: k8s.io/etcd:3.5\ncommand: [sh, -c, 'etcdutl snapshot status /var/lib/etcd']",
        "image: k8s.io/kube-apiserver:v1\ncommand:\n- kube-apiserver\n- --etcd-servers=etcd\n broken: [",
    ] {
        assert!(read(&manifest(container)).is_none(), "{container}");
    }
}

#[test]
fn what_is_not_understood_is_named() {
    for (container, expected) in [
        ("command: [sh, -c, exec etcd]", "the container starts etcd through `sh`"),
        (
            "image: bitnami/etcd:3.5",
            "etcd's container has no `command`, so the image's entrypoint decides what runs",
        ),
        ("command: [etcd]\nenvFrom: [a]", "etcd's container has `envFrom`"),
        (
            "command: [etcd]\nenv: [{name: ETCD_NAME, valueFrom: {}}]",
            "`ETCD_NAME` depends on `valueFrom`",
        ),
        (
            "command: [etcd, --name=$(N)]\nenv: [{name: N, valueFrom: {}}]",
            "an argument of etcd depends on `valueFrom`",
        ),
        (
            "command: [etcd, --config-file=/c]",
            "etcd's configuration file is not in a `hostPath` volume",
        ),
        ("command:\n- etcd\n a: b", "line 8 is invalid YAML"),
    ] {
        assert_eq!(read(&manifest(container)).unwrap().stored.unwrap_err().why, expected);
    }
}

#[test]
fn the_longest_mount_wins() {
    let mount =
        |host: &str, container: &str| BindMount { host: host.into(), container: container.into() };
    let mounts = [mount("/srv/data", "/data"), mount("/fast", "/data/wal"), mount("/", "/host")];
    assert_eq!(BindMount::on_host(&mounts, "/data/wal/0").unwrap(), "/fast/0");
    assert_eq!(BindMount::on_host(&mounts, "/data/wallet").unwrap(), "/srv/data/wallet");
    assert_eq!(BindMount::on_host(&mounts, "/database"), None);
    assert_eq!(BindMount::in_container(&mounts, "/srv/data/").unwrap(), "/data");
    assert_eq!(BindMount::in_container(&mounts, "/etc").unwrap(), "/host/etc");
}
