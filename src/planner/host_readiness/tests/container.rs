use super::fixture::Bed;
use crate::model::etcd_config::{BindMount, ComposeProject, ContainerEngine, SettingSyntax};
use crate::model::evidence::hosts::{
    ComposeServiceRef, Container, ContainerRecreation, DataDirectory, StandaloneContainer,
    Supervisor, UnsupportedContainer,
};
use crate::plan::start_settings::CLUSTER_STATE;

fn with_containers(mut bed: Bed) -> Bed {
    for number in 1..=4 {
        let container = Container {
            engine: ContainerEngine::Docker,
            is_engine_up: true,
            names: vec!["etcd".into()],
            mounts: ["/data", "/pki"]
                .map(|path| BindMount { host: path.into(), container: path.into() })
                .into(),
            unreliable: Vec::new(),
            user: None,
            store: None,
            working_dir: None,
            restart_policy: None,
            has_host_network: true,
            published_ports: Vec::new(),
        };
        let name = "container etcd".to_owned();
        bed.host(number).supervisor = Supervisor::Engine(StandaloneContainer {
            name,
            container,
            compose: None,
            starts_at_boot: true,
            owns_data: true,
        });
    }
    assert_eq!(bed.findings(), "");
    bed
}

fn of_m3(bed: &mut Bed) -> &mut StandaloneContainer {
    let Supervisor::Engine(own) = &mut bed.host(3).supervisor else { unreachable!() };
    own
}

fn restart_of_m3() -> Bed {
    with_containers(Bed::restart())
}

type Fault = fn(&mut Bed);

#[test]
fn a_container_that_cannot_start_again_is_replaced_elsewhere() {
    let faults: [(Fault, &str); 5] = [
        (|bed| drop(of_m3(bed).container.mounts.remove(0)), "outside of any volume"),
        (|bed| of_m3(bed).container.unreliable.push("/data/m3".into()), "anonymous volume"),
        (|bed| bed.host(3).unsupported = Some(UnsupportedContainer::Bitnami), "Bitnami"),
        (|bed| bed.host(3).unsupported = Some(UnsupportedContainer::RemovedAtStop), "`--rm`"),
        (
            |bed| {
                bed.ask_of_third("ETCD_SNAPSHOT_COUNT", "5");
                bed.host(3).stored.as_mut().unwrap().for_flags[0].syntax = SettingSyntax::Engine;
            },
            "no file has them",
        ),
    ];
    for (fault, words) in faults {
        let (mut restart, mut replacement) = (restart_of_m3(), with_containers(Bed::replacement()));
        fault(&mut restart);
        fault(&mut replacement);
        let found = restart.findings();
        assert!(found.starts_with("E0580") && found.contains(words), "{found}");
        assert_eq!(replacement.findings(), "", "{words}");
    }
}

#[test]
fn a_member_that_cannot_be_kept_down_is_not_removed() {
    let faults: [(Fault, &str); 5] = [
        (|bed| bed.host(3).unsupported = Some(UnsupportedContainer::Swarm), "swarm"),
        (|bed| bed.host(3).unsupported = Some(UnsupportedContainer::Rootless), "rootless"),
        (|bed| of_m3(bed).container.is_engine_up = false, "`sudo systemctl start docker`"),
        (
            |bed| {
                (bed.host(3).supervisor, bed.host(3).unknown_starter_hint) =
                    (Supervisor::Unknown, Some("no unit".into()));
            },
            "would call it stopped",
        ),
        (
            |bed| {
                let facts = bed.host(3);
                (facts.supervisor, facts.process) = (Supervisor::Unknown, None);
                facts.data = DataDirectory { is_guess: true, ..DataDirectory::default() };
            },
            "the data of m3 was not found",
        ),
    ];
    for (fault, words) in faults {
        let mut bed = with_containers(Bed::replacement());
        fault(&mut bed);
        let found = bed.findings();
        assert!(found.starts_with('E') && found.contains(words), "{found}");
    }
}

#[test]
fn a_removed_member_stays_in_its_compose_file() {
    let project =
        ComposeProject { files: vec!["/opt/compose.yaml".into()], ..ComposeProject::default() };
    for (mut bed, warns) in [(with_containers(Bed::replacement()), true), (restart_of_m3(), false)]
    {
        of_m3(&mut bed).compose =
            Some(ComposeServiceRef { project: project.clone(), service: "db".into() });
        assert_eq!(
            bed.findings().contains("delete its service `db` from `/opt/compose.yaml`"),
            warns
        );
    }
}

#[test]
fn a_network_of_its_own_needs_published_ports() {
    let mut bed = restart_of_m3();
    of_m3(&mut bed).container.has_host_network = false;
    let found = bed.findings();
    assert!(found.contains("cannot listen on") && found.contains("does not publish"), "{found}");
    of_m3(&mut bed).container.published_ports = vec![2379, 2380];
    bed.store(3, "ETCD_LISTEN_CLIENT_URLS", "https://0.0.0.0:2379");
    bed.store(3, "ETCD_LISTEN_PEER_URLS", "https://0.0.0.0:2380");
    bed.assert_lacks("E05");
}

#[test]
fn behind_a_wrapper_only_a_member_that_would_join_is_replaced_in_place() {
    let mut bed = restart_of_m3();
    bed.requests.replace = std::mem::take(&mut bed.requests.restart);
    bed.host(3).stored = None;
    bed.assert_finds("could not join again");
    let running = bed.host(3).process.as_mut().unwrap().settings.as_mut().unwrap();
    running.insert(CLUSTER_STATE, "existing".into());
    bed.assert_lacks("could not join again");
}

#[test]
fn only_a_new_container_loses_something() {
    let findings = |is_due, would_fail, file: &str| {
        let mut bed = restart_of_m3();
        bed.host(3).recreation = Some(ContainerRecreation {
            is_due,
            would_fail,
            losses: Vec::new(),
            files: vec![file.into()],
        });
        bed.findings()
    };
    assert_eq!(findings(false, true, "/notes"), "");
    assert!(findings(true, true, "/notes").contains("docker-compose 1"));
    assert!(findings(true, false, "/notes").contains("W0581"));
    assert!(findings(true, false, "/pki/node3.pem").contains("E0580"));
}

#[test]
fn a_relative_path_starts_in_the_working_directory() {
    let mut bed = restart_of_m3();
    bed.store(3, "ETCD_DATA_DIR", "./m3");
    bed.assert_finds("outside of any volume");
    of_m3(&mut bed).container.working_dir = Some("/data/".into());
    assert_eq!(bed.findings(), "");
}
