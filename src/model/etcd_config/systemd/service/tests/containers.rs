//! Units that run etcd under Docker or podman.

use crate::model::etcd_config::fixture::{DROP_IN, Host, PACKAGED, UNIT, key};
use crate::model::etcd_config::{BindMount, ContainerVolume, SettingWrite};

const SCRIPT: &str = "/usr/local/bin/etcd";
const QUADLET: &str = "/etc/containers/systemd/etcd.container";
const ENV: &str = "/etc/etcd.env";
const VARIABLES: &str = "# Member\nETCD_DATA_DIR=/var/lib/etcd\nETCD_NAME=m1\n";

fn docker(words: &str) -> Host {
    Host::with_unit(&format!("ExecStart=docker run {words}"))
}

fn kubespray() -> Host {
    let script = "#!/bin/bash\n# Don't edit.\nset -euo pipefail\nexec /usr/bin/docker run \\\n \
        --memory=512M --oom-kill-disable --blkio-weight 1000 --net=host \\\n \
        -v /srv/etcd:/var/lib/etcd:rw --env-file=/etc/etcd.env \\\n \
        r/etcd:v3.5.1 \\\n /usr/local/bin/etcd \\\n \"$@\"\n";
    Host::with_unit(&format!("EnvironmentFile=-{ENV}\nExecStart={SCRIPT}")).and(SCRIPT, script)
}

fn typhoon() -> Host {
    Host::with_unit(
        "Environment=ETCD_IMAGE=r/etcd:v3.5.1 ETCD_CORS=outside\nExecStart=podman run \
         --network host -v /srv/etcd/:/var/lib/etcd:rw,Z --env-file /etc/etcd.env ${ETCD_IMAGE}",
    )
}

fn generated_by_podman() -> Host {
    Host::with_unit(
        "Type=notify\nEnvironment=V=3.5.1 ETCD_NAME=m1\nExecStart=podman container run \\\n \
         --cidfile=%t/%n.id --cgroups=no-conmon --rm --sdnotify=conmon -d --replace --net host \\\n \
         --mount type=bind,src=/srv/etcd,dst=/var/lib/etcd \\\n \
         -e ETCD_NAME \\\n r/etcd:v${V} etcd --data-dir /var/lib/etcd",
    )
}

fn flatcar() -> Host {
    let unit = "[Service]\nEnvironment=ETCD_IMAGE_URL=r/etcd ETCD_NAME=%m ETCD_USER=etcd\n\
        Environment=ETCD_SSL_DIR=/pki\nExecStart=/usr/lib/flatcar/etcd-wrapper $ETCD_OPTS\n";
    let own = "[Service]\nEnvironment=ETCD_IMAGE_TAG=v3.5.1 ETCD_DATA_DIR=/srv/etcd\n\
        Environment=\"ETCD_OPTS=--name m1\"\n";
    Host::new(&[(PACKAGED, unit), (DROP_IN, own)])
        .and("/usr/lib/flatcar/etcd-wrapper", "#!/bin/bash\ndocker rm a\ndocker run a\n")
}

fn quadlet() -> Host {
    let text = "[Container]\nImage=r/etcd:v3.5.1\nNetwork=host\nVolume=/srv/etcd:/var/lib/etcd:Z\n\
        EnvironmentFile=/etc/etcd.env\n\n[Service]\nEnvironment=ETCD_CORS=outside\n";
    Host::new(&[(QUADLET, text)])
}

fn members() -> [Host; 5] {
    [kubespray(), typhoon(), generated_by_podman(), flatcar(), quadlet()]
        .map(|host| host.and(ENV, VARIABLES))
}

#[test]
fn the_settings_are_those_inside() {
    for host in members() {
        assert_eq!(host.shown(), "data-dir=/var/lib/etcd | name=m1 | image=r/etcd:v3.5.1");
        let etcd = host.etcd();
        let container = etcd.container.unwrap();
        assert_eq!(etcd.program, format!("/usr/bin/{}", container.engine));
        assert_eq!(BindMount::on_host(&container.mounts, "/var/lib/etcd").unwrap(), "/srv/etcd");
        assert!(container.has_host_network && etcd.faults.is_empty());
    }
}

#[test]
fn an_edit_keeps_every_other_byte() {
    for mut host in members() {
        let mut expected = host.texts.clone();
        for file in host.write(&["image=r/etcd:v3.6.10", "name=m2"]).unwrap() {
            let text = expected[&file].replace("3.5.1", "3.6.10").replace("m1", "m2");
            expected.insert(file, text);
        }
        assert_eq!(host.texts, expected);
        host.write(&["image=mirror:5000/etcd@sha256:ab"]).unwrap();
        host.write(&["image=r/etcd:v3 --privileged"]).unwrap_err();
    }
}

#[test]
fn every_place_takes_a_setting_and_gives_it_up() {
    for member in members() {
        for place in member.etcd().stored.for_flags {
            let mut host = member.clone();
            let value = Some("a \"$(b)\" '%H' ${C}".to_owned());
            host.apply(&[SettingWrite { key: key("cors"), value, place: place.clone() }]).unwrap();
            assert_eq!(host.etcd().stored.settings[&key("cors")].place, place);
            host.write(&["cors"]).unwrap();
            assert_eq!(host.shown(), member.shown());
        }
    }
}

#[test]
fn the_first_write_creates_the_env_file() {
    for mut spare in [kubespray(), typhoon(), quadlet()] {
        assert_eq!(spare.etcd().faults, []);
        assert_eq!(spare.write(&["name=\"a\" $b", "GOGC=50"]).unwrap(), [ENV]);
        assert_eq!(spare.texts[ENV], "ETCD_NAME=\"a\" $b\nGOGC=50\n");
        assert!(spare.write(&["name=a\nB=1"]).unwrap_err().why.contains("line break"));
    }
}

#[test]
fn the_command_of_the_image_is_kept() {
    let mut host = docker("etcd");
    host.write(&["name=m1"]).unwrap();
    assert!(host.texts[UNIT].ends_with("--env ETCD_NAME=m1 etcd\n"));
}

#[test]
fn flatcar_has_a_fixed_data_directory() {
    flatcar().write(&["data-dir=/other"]).unwrap_err();
}

#[test]
fn options_describe_the_container() {
    let host = docker(
        "-itp [::1]:12379-12380:2379-2380 -p 80 -v data:/d -v/etc/a:/c etcd --config-file /c/y",
    )
    .and("/etc/a/y", "name: m1\n");
    assert_eq!(host.shown(), "config-file=/c/y | name=m1 | image=etcd");
    let container = host.etcd().container.unwrap();
    assert_eq!(container.published_ports, [12379, 12380]);
    assert_eq!(
        container.volumes,
        [ContainerVolume { name: Some("data".into()), container: "/d".into() }]
    );
}

#[test]
fn a_quadlet_is_read_although_its_unit_is_masked_or_stale() {
    let drop_in = format!("{QUADLET}.d/a.conf");
    let stale = quadlet().and("/run/systemd/generator/etcd.service", "[Service]\nExecStart=etcd");
    assert!(stale.service().unwrap().quadlet.is_some());
    let mut masked = stale
        .link(UNIT, "/dev/null")
        .and(&drop_in, "[Container]\nImage=etcd:2\n[Install]\nWantedBy=a.target\n");
    assert_eq!(masked.service().unwrap().quadlet, Some(QUADLET.into()));
    assert_eq!(masked.write(&["image=etcd:3"]).unwrap(), [drop_in]);
    assert_eq!(quadlet().and(UNIT, "[Service]\nExecStart=etcd").service().unwrap().quadlet, None);
}

#[test]
fn what_is_not_surely_a_member_is_refused() {
    for (command, may_run_etcd, expected) in [
        ("docker run r/etcd etcdctl snapshot save a", false, "runs `etcdctl`"),
        ("docker run r/etcd etcd grpc-proxy start", false, "proxy"),
        ("docker run --link etcd r/etcd-exporter", false, "image is not etcd"),
        ("docker run r/etcd sh -c etcd", true, "runs `sh`"),
        ("docker run --novel r/etcd", true, "unknown option `--novel`"),
        ("docker run --volumes-from a r/etcd", true, "`--volumes-from`"),
        ("podman run --pod=a r/etcd", true, "`--pod`"),
        ("docker -H tcp://a run r/etcd", true, "remote"),
        ("docker run r/etcd\nEnvironment=DOCKER_HOST=tcp://a", true, "remote"),
        ("podman run r/etcd\nUser=core", true, "rootless"),
        ("docker run -d r/etcd", true, "`docker run -d`"),
        ("docker start -a etcd", true, "`docker start`"),
        ("docker compose up etcd", true, "`docker compose`"),
        ("docker run r/etcd etcd --config-file /c", true, "not mounted"),
        ("/opt/run", true, "more than one command"),
    ] {
        let host = Host::with_unit(&format!("ExecStart={command}"));
        let service = host.and("/opt/run", "#!/bin/sh\n. /e\ndocker run etcd\n").service().unwrap();
        assert!(service.etcd.unwrap_err().why.contains(expected), "{command}");
        assert_eq!(service.may_run_etcd, may_run_etcd, "{command}");
    }
}
