# show_unit UNIT NAME,NAME...: reads properties for `shown`. Each call of systemctl costs as much as ten other programs.
show_unit() {
  properties=$(systemctl show "$1" --property "$2")
}

# shown NAME,NAME...: prints their values. Before 230, systemd has no `--value`.
shown() (
  set -f
  IFS='
'
  for line in $properties; do
    case ,$1, in *,"${line%%=*}",*) printf '%s\n' "${line#*=}" ;; esac
  done
)

# Unlike `shown`, this keeps a value that has line breaks.
property() {
  said_of_unit=$(systemctl show "$UNIT" --property "$1") || return
  printf '%s\n' "$said_of_unit" | sed 's/^[A-Za-z]*=//'
}

# Whether a unit runs, waits for its restart, or starts at boot.
is_in_use() (
  show_unit "$1" ActiveState,UnitFileState,WantedBy,RequiredBy && is_shown_in_use
)

is_shown_in_use() {
  case $(shown ActiveState)/$(shown UnitFileState)/$(shown WantedBy,RequiredBy) in
  activ* | reloading* | deactiv* | */enabled*/* | *.target*) ;;
  *) false ;;
  esac
}

# is_static passwd|group NAME: systemd gives dynamic users and groups the ids from 61184 to 65519.
is_static() {
  getent "$1" "$2" | awk -F : '$3 < 61184 || $3 > 65519 { found = 1 } END { exit !found }'
}

# On most hosts /lib is a link to /usr/lib, whose units need not be read twice.
is_merged_into_usr() {
  # shellcheck disable=SC3013 # dash, bash and busybox all have -ef
  [ "$1" -ef "/usr$1" ]
}
