# With force-new-cluster, etcd drops all other members and goes on alone. It is often left from a recovery.
is_not_forced() {
  place=$(forced_in | sed -n 1p)
  [ -z "$place" ] || fail "force-new-cluster is set in $place" \
    "remove that setting: it would make $MEMBER start as a separate one-member cluster"
}

forced_in() {
  # A unit names a wrapper or a file of variables, and these may name a configuration file.
  settings_files | with_named_files | with_named_files | while read -r file; do
    if is_forced <"$file"; then echo "$file"; fi
  done
  if echo "$SETTINGS" | is_forced; then echo "host.env, or the settings that $MEMBER inherits from another member"; fi
  if [ "$UNIT" = none ]; then
    if env | grep ^ETCD_ | is_forced; then echo "the environment of this command"; fi
  elif systemctl show-environment | is_forced; then
    echo "systemctl show-environment"
  fi
}

settings_files() {
  own_manifests
  if [ "$UNIT" = none ]; then
    echo "${ETCD_CONFIG_FILE:-}"
    command -v "$ETCD" || true
    # A supervisor may start etcd again sooner than this script does.
    for pid in $(processes); do tr '\0' '\n' <"/proc/$pid/cmdline" | named_files; done 2>/dev/null
    grep -RlsF "$DATA_DIR" /etc/supervisor* /var/lib/docker/containers/*/config.v2.json || true
    return
  fi
  property FragmentPath,DropInPaths | tr ' ' '\n'
  # A start reloads systemd, which may not know these yet.
  for folder in /etc/systemd/system /run/systemd/system; do
    printf '%s\n' "$folder/$(property Id)" "$folder/$(property Id).d"/*.conf
  done
  property EnvironmentFiles | sed 's/ (ignore_errors=.*//'
  property ExecStart,Environment | named_files
}

# Of a list of paths, prints the files of settings, and those that they name.
with_named_files() {
  only_settings | while read -r file; do
    echo "$file"
    named_files <"$file"
  done | only_settings | sort -u
}

# shellcheck disable=SC2086 # EnvironmentFile= may have wildcards
named_files() {
  grep -v '^[[:space:]]*[#;]' | grep -oE '/[@[:alnum:]_.+/-]+([*][[:alnum:].]*)?' |
    while read -r path; do printf '%s\n' $path; done
}

# A log may quote the flag of an earlier start, and the program itself has its name.
only_settings() {
  grep -vE '^/+(proc|sys|dev|var/log)/|[./](log|out|err)$' | while read -r file; do
    if [ -f "$file" ] && grep -qI . "$file"; then echo "$file"; fi
  done
}

# Whether a text sets it as a flag, a variable or a key. Any value that is not plainly false counts.
is_forced() {
  tr -d "\"'\\\\\r" | awk '
    /^[ \t]*[#;]/ { next }
    { sub(/[ \t]#.*/, ""); text = text tolower($0) "\n" }
    END {
      while (match(text, /-?force[-_]new[-_]cluster/)) {
        is_flag = substr(text, RSTART, 1) == "-"
        is_pod_variable = substr(text, 1, RSTART - 1) ~ /name: *etcd_$/
        text = substr(text, RSTART + RLENGTH)
        # A pod has the value of a variable under a key of its own, and YAML may have one on the next line.
        sub(/^[, \t\n]*value:/, ":", text)
        sub(/^:[ \t\n]*\n +/, ":", text)
        if (text ~ /^[-_a-z]/ || text ~ /^= +[a-z_]+=/) continue
        if (text ~ /^[ \t]*[=:]-?[ \t]*((false|f|0|no|off|null)[^a-z0-9]|\n)/) continue
        if (is_flag || is_pod_variable || text ~ /^[ \t]*[=:]/) exit 0
      }
      exit 1
    }'
}
