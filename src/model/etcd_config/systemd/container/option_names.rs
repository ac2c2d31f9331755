//! The options of `docker run` and `podman run`. The image can be found only if each option before it is known
//! to take a value or not.

const WITHOUT_VALUE: &str = "\
    detach disable-content-trust env-host http-proxy init interactive no-healthcheck no-hostname \
    no-hosts oom-kill-disable passwd privileged publish-all quiet read-only read-only-tmpfs \
    replace rm rmi rootfs sig-proxy tls-verify tty unsetenv-all use-api-socket";

const WITH_VALUE: &str = "\
    add-host annotation arch attach authfile blkio-weight blkio-weight-device cap-add cap-drop \
    cgroup-conf cgroup-parent cgroupns cgroups cidfile conmon-pidfile cpu-period cpu-quota \
    cpu-rt-period cpu-rt-runtime cpu-shares cpus cpuset-cpus cpuset-mems detach-keys device \
    device-cgroup-rule device-read-bps device-read-iops device-write-bps device-write-iops dns \
    dns-opt dns-option dns-search domainname entrypoint env env-file env-merge expose gidmap gpus \
    group-add health-cmd health-interval health-on-failure health-retries health-start-interval \
    health-start-period health-timeout hostname image-volume init-path ip ip6 ipc kernel-memory \
    label label-file link log-driver log-level log-opt mac-address memory memory-reservation \
    memory-swap memory-swappiness mount name net-alias network network-alias oom-score-adj pid \
    pidfile pids-limit platform pod pod-id-file publish pull requires restart runtime sdnotify \
    secret security-opt shm-size stop-signal stop-timeout storage-opt subgidname subuidname sysctl \
    systemd timeout tmpfs tz uidmap ulimit umask unsetenv user userns uts volume volume-driver \
    volumes-from workdir";

/// Whether an option takes a value. Returns `None` if the option is unknown.
pub(super) fn takes_value(name: &str) -> Option<bool> {
    let is_in = |list: &str| list.split(' ').any(|known| known == name);
    if is_in(WITH_VALUE) { Some(true) } else { is_in(WITHOUT_VALUE).then_some(false) }
}

/// Returns the long name of a one-letter option.
pub(super) fn of_letter(letter: char) -> Option<&'static str> {
    Some(match letter {
        'a' => "attach",
        'c' => "cpu-shares",
        'd' => "detach",
        'e' => "env",
        'h' => "hostname",
        'i' => "interactive",
        'l' => "label",
        'm' => "memory",
        'p' => "publish",
        'P' => "publish-all",
        'q' => "quiet",
        't' => "tty",
        'u' => "user",
        'v' => "volume",
        'w' => "workdir",
        _ => return None,
    })
}

/// Returns why a `run` option is unsupported, or `None` if it is supported. With an unsupported option, the unit's
/// files do not fully describe etcd's container.
pub(super) fn unknown_effect(name: &str, value: &str) -> Option<&'static str> {
    Some(match name {
        "volumes-from" => "takes the mounts of another container",
        "volume-driver" if value != "local" => "leaves the volumes to a plugin",
        "pod" | "pod-id-file" => "puts the container into a pod",
        "network" if value.starts_with("container:") => "takes the network of another container",
        "rootfs" => "runs a directory instead of an image",
        "rmi" if value != "false" => "deletes the image at each stop",
        "env-host" if value != "false" => "passes every variable on",
        "env-merge" => "derives a variable from the image",
        "secret" if value.contains("type=env") => "sets a variable that no file has",
        "userns" | "uidmap" | "gidmap" | "subuidname" | "subgidname" if value != "host" => {
            "gives the container other user ids than the host has"
        }
        "root" | "runroot" | "remote" | "url" | "connection" | "module" => {
            "selects a remote engine, or one other than root's"
        }
        _ => return None,
    })
}
