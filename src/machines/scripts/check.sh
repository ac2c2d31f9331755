# Read-only. Prints what prevents etcd from starting here with its new settings, and other facts about the
# host, as "name value" lines. The output is complete only if its last line is "end".
#
#   PEERS   host:port of every member, to be tried from here

has_unit() {
  [ "$UNIT" != none ] || fail "no systemd unit runs etcd" "install etcd-server, or write the name of its unit: host.unit"
  [ "$(property LoadState)" = loaded ] || fail "$UNIT is $(property LoadState)" "systemctl unmask $UNIT"
}

compare_settings
user=$(property User)
user=${user:-root}
as_etcd() {
  setpriv --reuid "$user" --regid "$(id -g "$user")" --init-groups "$@"
}

files=$(echo "$settings$missing" | awk -F = '
  /^ETCD_[A-Z_]*_FILE=/ { file[$1] = $2 }
  END { for (name in file) if (!told[file[name]]++) print file[name] }')
files_are_readable() {
  for file in $files; do
    as_etcd test -r "$file" || fail "etcd cannot read $file" "put it there, readable for $user"
  done
}

# If etcd once ran as root, it left files owned by root, and would exit when it needs them.
data_is_its_own() {
  foreign=$(find "$DATA_DIR/member" ! -user "$user" ! -name 'supervisor-*' 2>/dev/null | head -n 1)
  [ "$user" = root ] || [ -z "$foreign" ] ||
    fail "$foreign does not belong to $user" "chown -R $user $DATA_DIR/member"
}

ports_are_free() {
  [ -z "$(processes)" ] || return 0
  for port in $(echo "$SETTINGS" | grep ^ETCD_LISTEN | tr , '\n' | sed -n 's/.*:\([0-9]*\)$/\1/p'); do
    user=$(ss -H -l -t -n -p "sport = :$port" | sed 's/.*(("\([^"]*\)".*/\1/' | head -n 1)
    [ -z "$user" ] || fail "$user listens on port $port" "stop it, or choose another port"
  done
}

# The first certificate in a file, and never a key that is in the same file.
certificate() {
  awk -v file="$1" '
    /END CERT/ { exit }
    on { printf "%s", $0 }
    /BEGIN CERT/ { on = 1; printf "certificate %s ", file }
    END { if (on) print "" }' "$1" 2>/dev/null
}

# These end up in plans and pull requests. ETCD_AUTH_TOKEN only names a kind of token.
public_settings() {
  echo "$settings" | sed -n -E '
    /^ETCD_AUTH_TOKEN/! s/^(ETCD_[^=]*((PASS|SECRET|TOKEN|CREDENTIAL)[^=]*|KEY))=.*/\1=(secret)/
    s/^ETCD_/setting &/p'
}

reach() {
  # shellcheck disable=SC2016 # it is bash that opens the connection and reads $0 and $1
  answer=$(timeout 2 bash -c 'exec 3<>"/dev/tcp/$0/$1"' "$(echo "${1%:*}" | tr -d '[]')" "${1##*:}" 2>&1 ||
    [ $? != 124 ] || echo "timed out")
  case $answer in
  "") echo "reach $1 connected" ;;
  *refused*) echo "reach $1 refused" ;;
  *) echo "reach $1 ${answer##*: }" ;;
  esac
}

{
  for peer in $PEERS; do reach "$peer" & done
  wait
} | {
  report_problems has_unit is_not_forced may_start may_write files_are_readable data_is_its_own ports_are_free
  echo "$missing" | sed 's/^/new /'
  public_settings
  for file in $files; do certificate "$file"; done
  program=$(property ExecStart | sed 's/.*path=\([^ ]*\).*/\1/')
  [ "${program##*/}" != etcd ] || as_etcd timeout 5 "$program" --version | sed -n 's/^etcd Version: /version /p'
  disk=$DATA_DIR
  while [ ! -e "$disk" ]; do disk=$(dirname "$disk"); done
  df -P -k "$disk" | awk 'NR == 2 { print "free", $4 }'
  [ ! -e "$DATA_DIR" ] || du -s -k "$DATA_DIR" | awk '{ print "used", $1 }'
  echo "time $(date +%s)"
  cat
  echo end
}
