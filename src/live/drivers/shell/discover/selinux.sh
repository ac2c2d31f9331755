# Read-only. A login may run and read what SELinux denies to a unit, so trying proves nothing. The kernel is asked
# instead, which needs no tools and logs no denial.

is_enforcing() {
  enforces=0
  [ ! -e "$SELINUX/enforce" ] || read -r enforces <"$SELINUX/enforce" || true
  [ "$enforces" = 1 ]
}

# denials UNIT PROGRAM DATA-DIR WAL-DIR [FILE...]: what SELinux would deny to a start. If etcd's PROGRAM is unknown, only
# the unit's command is checked.
denials() {
  is_enforcing || return 0
  (
    UNIT=$1
    domain=$(domain_of_systemd)
    first=$(command -v -- "$(property ExecStart | sed -n '1s/^{ path=\([^;]*\) ;.*/\1/p')") || first=
    # A start reloads systemd, which may still know an earlier path of etcd.
    case ${first##*/} in etcd*) [ ! -e "$2" ] || first=$2 ;; esac
    if [ -z "$first" ] || systemctl cat -- "$UNIT" | grep -q '^ *SELinuxContext *=.'; then echo unknown && exit; fi
    # Behind `bash -c`, it is the domain of that shell which starts etcd.
    may_run "$first" || exit 0
    [ -e "$2" ] || exit 0
    [ "$(readlink -f "$2")" = "$(readlink -f "$first")" ] || may_run "$2" || exit 0
    may_write_data "$3" "${4:-$3/member/wal}" || true
    shift 4
    for file; do [ ! -e "$file" ] || allows read "$file" file read || true; done
  )
}

domain_of_systemd() {
  tr -d '\0' </proc/1/attr/current
}

# Also moves `domain` on to that of the new process.
may_run() {
  allows run "$1" file execute || return
  next=$(ask_policy create process)
  [ "$next" != "$domain" ] || allows run "$1" file execute_no_trans || return
  domain=$next
}

# Ends at the first denial, because the others mostly have the same remedy.
may_write_data() {
  for folder in "$1" "$1/member/snap" "$2"; do allows write "$folder" dir add_name || return; done
  for file in "$1/member/snap/db" "$2"/*.wal; do [ ! -e "$file" ] || allows write "$file" file write || return; done
}

# allows WHAT-FOR PATH CLASS PERMISSION: prints the evidence if not.
allows() {
  label=$(label_of "$2" "$3")
  read -r allowed _ _ _ _ decision_flags <<END
$(ask_policy access "$3")
END
  [ -n "$decision_flags" ] && bit=$(cat "$SELINUX/class/$3/perms/$4") || { echo unknown && return 1; }
  # The lowest flag marks a permissive domain.
  [ $(((0x$allowed >> (bit - 1) | 0x$decision_flags) & 1)) = 0 ] || return 0
  real=$(readlink -m "$2")
  printf 'denied %s\npath %s\nlabel %s\ndomain %s\n' "$1" "$real" "$label" "$domain"
  while [ ! -e "$real" ]; do real=$(dirname "$real"); done
  printf 'nearest %s\nactual %s\nexpected %s\n' "$real" "$(label_of "$real" "$3")" "$(label_by_policy "$real" "$3")"
  return 1
}

# ask_policy access|create CLASS: about `domain` and `label`. The answer comes on the descriptor of the question.
ask_policy() (
  exec 3<>"$SELINUX/$1"
  printf '%s %s %s' "$domain" "$label" "$(cat "$SELINUX/class/$2/index")" >&3 && tr -d '\0' <&3
)
