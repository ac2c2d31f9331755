//! What Docker or podman says on a host, asked without etcdplan.

use std::thread;

use crate::bed::{self, run};
use crate::cluster::{await_health, process, processes};
use crate::layouts::Layout;

/// How a layout runs etcd under Docker or podman.
#[derive(Debug, PartialEq)]
pub(crate) struct Container {
    pub engine: &'static str,
    pub unit: Option<&'static str>,
    /// The restart policy that the engine has.
    pub policy: &'static str,
    /// The file that names the image.
    pub image_file: Option<&'static str>,
    /// Folders on the host, each with its other path inside.
    pub mounts: &'static [(&'static str, &'static str)],
}

pub(crate) fn image(version: &str) -> String {
    format!("localhost/bed/etcd:v{version}")
}

impl Container {
    pub(crate) fn starts_at_boot(&self, host: usize) -> bool {
        let is_enabled = |unit| {
            let state = run(host, &format!("systemctl is-enabled {unit} || true"));
            matches!(state.trim(), "enabled" | "generated")
        };
        self.unit.is_some_and(is_enabled) || self.policies(host).iter().any(|it| it != "no")
    }

    /// Ends etcd for good, and removes its container.
    pub(crate) fn remove(&self, host: usize) {
        if let Some(unit) = self.unit {
            run(host, &format!("systemctl disable --now {unit}"));
        }
        self.on_each(host, "rm --force --volumes");
    }

    fn policies(&self, host: usize) -> Vec<String> {
        let policies = self.on_each(host, "inspect --format '{{.HostConfig.RestartPolicy.Name}}'");
        policies.lines().map(str::to_owned).collect()
    }

    /// Runs a command of the engine on all containers but the gateway, including those that etcdplan has left behind.
    fn on_each(&self, host: usize, command: &str) -> String {
        let engine = self.engine;
        let names = run(host, &format!("{engine} ps --all --format '{{{{.Names}}}}'"));
        let names = names.lines().filter(|name| !name.contains("gateway"));
        names.map(|name| run(host, &format!("{engine} {command} {name}"))).collect()
    }
}

/// The id of the second service of a compose project, if it runs.
pub(crate) fn gateway(layout: &Layout, host: usize) -> Option<String> {
    let engine = layout.container().engine;
    run(host, &format!("{engine} ps --quiet --filter name=gateway")).lines().next().map(Into::into)
}

/// Reboots these hosts at once. Afterwards etcd must run on the members and on no other.
pub(crate) fn assert_boots_only(layout: &Layout, hosts: &[usize], members: &[usize]) {
    thread::scope(|scope| {
        for &host in hosts {
            scope.spawn(move || bed::reboot(host));
        }
    });
    for &host in hosts {
        // Docker reports that it is ready after it has started its containers.
        run(host, "systemctl is-system-running --wait || true");
        if members.contains(&host) {
            assert_runs(layout, host);
        } else {
            assert_is_down(layout, host);
        }
    }
}

/// There is one container, and it has the user's restart policy.
pub(crate) fn assert_runs(layout: &Layout, host: usize) {
    let container = layout.container();
    await_health(host);
    process(host);
    assert_eq!(container.policies(host), [container.policy], "on h{host}");
    assert!(container.starts_at_boot(host), "h{host} would not start etcd");
}

/// A removed member exits soon after each start, so the lack of a process is not enough.
pub(crate) fn assert_is_down(layout: &Layout, host: usize) {
    assert_eq!(processes(host), [0; 0], "on h{host}");
    assert!(!layout.container().starts_at_boot(host), "h{host} would start etcd");
}
