//! Where each layout of the script `layout` keeps a member's settings, data and certificates.

use std::path::PathBuf;

use crate::bed::{run, write};
use crate::engine::Container;

/// One way to install etcd.
#[derive(Debug, PartialEq)]
pub(crate) struct Layout {
    pub name: &'static str,
    /// The file with a member's settings.
    pub file: &'static str,
    pub syntax: Syntax,
    pub data_dir: &'static str,
    /// The user who runs etcd.
    pub user: &'static str,
    /// The private key for clients. `HOST` stands for the host's name.
    key: &'static str,
    pub container: Option<Container>,
}

/// How a file spells a setting.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Syntax {
    Variables,
    ExecStart,
    Yaml,
    Manifest,
}

pub(crate) const DEBIAN: Layout = Layout {
    name: "debian",
    file: "/etc/default/etcd",
    syntax: Syntax::Variables,
    data_dir: "/var/lib/etcd/default",
    user: "etcd",
    key: "/etc/etcd/server.key",
    container: None,
};

pub(crate) const KUBESPRAY: Layout = Layout {
    name: "kubespray",
    file: "/etc/etcd.env",
    syntax: Syntax::Variables,
    data_dir: "/var/lib/etcd",
    user: "root",
    key: "/etc/ssl/etcd/ssl/member-HOST-key.pem",
    container: None,
};

pub(crate) const HARD_WAY: Layout = Layout {
    name: "hard-way",
    file: "/etc/systemd/system/etcd.service",
    syntax: Syntax::ExecStart,
    data_dir: "/var/lib/etcd",
    user: "root",
    key: "/etc/etcd/kubernetes-key.pem",
    container: None,
};

pub(crate) const CONFIG_FILE: Layout = Layout {
    name: "config-file",
    file: "/etc/etcd/etcd.conf",
    syntax: Syntax::Yaml,
    data_dir: "/data/etcd",
    user: "etcd",
    key: "/etc/etcd/server.key",
    container: None,
};

pub(crate) const RPM: Layout =
    Layout { name: "rpm", data_dir: "/var/lib/etcd/default.etcd", ..AUTOBASE };

pub(crate) const AUTOBASE: Layout = Layout {
    name: "autobase",
    file: "/etc/etcd/etcd.conf",
    syntax: Syntax::Variables,
    data_dir: "/var/lib/etcd",
    user: "etcd",
    key: "/etc/etcd/tls/server.key",
    container: None,
};

pub(crate) const HARDENED: Layout =
    Layout { name: "hardened", file: "/etc/etcd.env", user: "etcd-dynamic", ..DEBIAN };

pub(crate) const RED_HAT: Layout = Layout { name: "red-hat", ..AUTOBASE };

pub(crate) const UBUNTU: Layout = Layout { name: "ubuntu", ..DEBIAN };

pub(crate) const STATIC_PODS: Layout = Layout {
    name: "static-pods",
    file: "/etc/kubernetes/manifests/etcd.yaml",
    syntax: Syntax::Manifest,
    data_dir: "/var/lib/etcd",
    user: "root",
    key: "/etc/kubernetes/pki/etcd/server.key",
    container: None,
};

pub(crate) const KUBEADM: Layout = Layout { name: "kubeadm", ..STATIC_PODS };

pub(crate) const KUBEADM_SINGLE: Layout = Layout { name: "kubeadm-single", ..STATIC_PODS };

pub(crate) const COMPOSE: Layout = Layout {
    name: "compose",
    file: "/opt/etcd/compose.yaml",
    data_dir: "/opt/etcd/data",
    key: "/opt/etcd/certs/server.key",
    container: Some(Container {
        engine: "docker",
        unit: None,
        policy: "always",
        image_file: Some("/opt/etcd/compose.yaml"),
        mounts: &[("/opt/etcd/data", "/etcd-data"), ("/opt/etcd/certs", "/certs")],
    }),
    ..KUBESPRAY
};

pub(crate) const COMPOSE_BRIDGE: Layout = Layout {
    name: "compose-bridge",
    data_dir: "/var/lib/docker/volumes/etcd_data/_data",
    container: Some(Container {
        engine: "docker",
        unit: None,
        policy: "always",
        image_file: Some("/opt/etcd/compose.yaml"),
        mounts: &[
            ("/var/lib/docker/volumes/etcd_data/_data", "/etcd-data"),
            ("/opt/etcd/certs", "/certs"),
        ],
    }),
    ..COMPOSE
};

/// Only Docker's own record has the settings.
pub(crate) const DOCKER_RUN: Layout = Layout {
    name: "docker-run",
    file: "/var/lib/docker/containers/*/config.v2.json",
    key: "/etc/ssl/etcd/server.key",
    container: Some(Container {
        engine: "docker",
        unit: None,
        policy: "always",
        image_file: None,
        mounts: &[("/var/lib/etcd", "/etcd-data"), ("/etc/ssl/etcd", "/certs")],
    }),
    ..HARD_WAY
};

pub(crate) const KUBESPRAY_DOCKER: Layout = Layout {
    name: "kubespray-docker",
    container: Some(Container {
        engine: "docker",
        unit: Some("etcd"),
        policy: "on-failure",
        image_file: Some("/usr/local/bin/etcd"),
        mounts: &[],
    }),
    ..KUBESPRAY
};

pub(crate) const PODMAN_UNIT: Layout = Layout {
    name: "podman-unit",
    file: "/etc/etcd/etcd.env",
    data_dir: "/srv/etcd",
    key: "/etc/ssl/etcd/server.key",
    container: Some(Container {
        engine: "podman",
        unit: Some("etcd-member"),
        policy: "no",
        image_file: Some("/etc/systemd/system/etcd-member.service"),
        mounts: COREOS_MOUNTS,
    }),
    ..KUBESPRAY
};

pub(crate) const QUADLET: Layout = Layout {
    name: "quadlet",
    container: Some(Container {
        engine: "podman",
        unit: Some("etcd"),
        policy: "no",
        image_file: Some("/etc/containers/systemd/etcd.container"),
        mounts: COREOS_MOUNTS,
    }),
    ..PODMAN_UNIT
};

pub(crate) const FLATCAR: Layout = Layout {
    name: "flatcar",
    file: "/etc/systemd/system/etcd-member.service.d/20-cluster.conf",
    container: Some(Container {
        engine: "docker",
        unit: Some("etcd-member"),
        policy: "no",
        image_file: Some("/usr/lib/systemd/system/etcd-member.service"),
        mounts: COREOS_MOUNTS,
    }),
    user: "etcd",
    ..PODMAN_UNIT
};

const COREOS_MOUNTS: &[(&str, &str)] =
    &[("/srv/etcd", "/var/lib/etcd"), ("/etc/ssl/etcd", "/etc/ssl/certs")];

/// The quota with which every layout begins, and a larger one.
pub(crate) const QUOTA: u64 = 4 << 30;
pub(crate) const RAISED_QUOTA: u64 = 6 << 30;

/// A file as it is on a host. Both parts are empty if it does not exist.
#[derive(Debug, PartialEq)]
pub(crate) struct HostFile {
    /// Owner, group and mode.
    pub access: String,
    pub text: String,
}

impl Layout {
    pub(crate) fn container(&self) -> &Container {
        self.container.as_ref().unwrap()
    }

    pub(crate) fn needs_micromamba(&self) -> bool {
        [STATIC_PODS, KUBEADM, KUBEADM_SINGLE, PODMAN_UNIT, QUADLET, RED_HAT].contains(self)
    }

    /// A path on the host, as etcd sees it.
    pub(crate) fn inside(&self, path: &str) -> String {
        let mut mounts = self.container.iter().flat_map(|container| container.mounts);
        mounts
            .find_map(|(outside, inside)| Some(format!("{inside}{}", path.strip_prefix(outside)?)))
            .unwrap_or_else(|| path.to_owned())
    }

    pub(crate) fn key(&self, host: usize) -> String {
        self.key.replace("HOST", &format!("h{host}"))
    }

    pub(crate) fn certificate(&self, host: usize) -> String {
        self.key(host).replace("-key.pem", ".pem").replace(".key", ".crt")
    }

    pub(crate) fn authority(&self) -> String {
        let beside = PathBuf::from(self.certificate(1));
        beside
            .with_file_name("ca")
            .with_extension(beside.extension().unwrap())
            .display()
            .to_string()
    }

    pub(crate) fn settings(&self, host: usize) -> HostFile {
        let both = run(host, &format!("stat -c '%U:%G %a' {0} && cat {0} || true", self.file));
        let (access, text) = both.split_once('\n').unwrap_or_default();
        HostFile { access: access.to_owned(), text: text.to_owned() }
    }

    /// Edits a host's settings behind etcdplan's back. Only a static pod restarts.
    pub(crate) fn edit(&self, host: usize, change: impl FnOnce(&str) -> String) {
        let text = change(&self.settings(host).text);
        if self.syntax == Syntax::Manifest {
            // The kubelet must never see half a manifest.
            write(host, "/etc/kubernetes/edited", &text);
            run(host, &format!("cd /etc/kubernetes; chmod 600 edited; mv edited {}", self.file));
        } else {
            write(host, self.file, &text);
            run(host, "systemctl daemon-reload");
        }
    }
}

impl Syntax {
    /// The name of a setting as this syntax has it, up to the value.
    pub(crate) fn spell(self, flag: &str) -> String {
        match self {
            Self::Variables => format!("ETCD_{}=", flag.to_uppercase().replace('-', "_")),
            Self::ExecStart | Self::Manifest => format!("--{flag}"),
            Self::Yaml => format!("{flag}: "),
        }
    }

    /// The text of a file, with one more setting.
    pub(crate) fn add(self, text: &str, flag: &str, value: &str) -> String {
        let name = self.spell(flag);
        match self {
            Self::Variables | Self::Yaml => format!("{text}{name}{value}\n"),
            Self::ExecStart => text.replace("bin/etcd", &format!("bin/etcd {name}={value}")),
            Self::Manifest => text.replace("- etcd\n", &format!("- etcd\n    - {name}={value}\n")),
        }
    }
}
