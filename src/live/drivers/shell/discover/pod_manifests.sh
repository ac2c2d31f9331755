# values_of KEY [FILE...]: the absolute paths that follow a flag, or a key of YAML or JSON.
values_of() (
  key=$1
  shift
  # Most hosts have none of these files, and need not start four programs for them.
  while [ $# != 0 ] && [ ! -e "$1" ]; do shift; done
  [ $# != 0 ] || exit 0
  grep -ahsv '^ *#' "$@" | tr '\0\n' '  ' | grep -oE -- "${key}[\"'=:, -]+/[^\"', }]*" | sed 's,^[^/]*,,'
)

# The static pods that run etcd. The kubelet reads every file in its folder whose name has no leading dot.
manifests() (
  # shellcheck disable=SC2046 # paths in /proc have no spaces
  set -- $(grep -lsx kubelet /proc/[0-9]*/comm | sed 's/comm$/cmdline/')
  {
    printf '%s\n' /etc/kubernetes/manifests /var/lib/rancher/*/agent/pod-manifests
    values_of -pod-manifest-path "$@"
    for config in /var/lib/kubelet/config.yaml $(values_of '-config(-dir)?' "$@"); do
      values_of staticPodPath "$config" "$config"/*.conf
    done
  } | sort -u | while read -r folder; do
    [ ! -e "$folder" ] || grep -lsE '^[^#]*(image"?: *[^ ]*etcd|-data-dir)' "$folder" "${folder%/}"/* || true
  done
)

# Where a pod's data may be on the host: in one of its volumes. Its --data-dir is a path in the container.
pod_directories() (
  inside=$(values_of -data-dir "$1")
  values_of path "$1" | while read -r volume; do printf '%s\n' "$volume" "$volume/${inside##*/}"; done
)

own_manifests() {
  manifests | while read -r manifest; do
    pod_directories "$manifest" | while read -r directory; do
      if is_data_dir "$directory"; then echo "$manifest" && break; fi
    done
  done
}
