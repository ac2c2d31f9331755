# listen WANTED PRESENT: prints the URLs to listen on, keeping existing loopback and wildcard ones.
listen() {
  case ",$2," in
  *",$1,"* | *",${1%%:*}://0.0.0.0:${1##*:},"*) echo "$2" && return ;;
  esac
  for url in $(echo "$2" | tr , ' '); do
    case ,$1, in *//0.0.0.0:"${url##*:}",* | *"//[::]:${url##*:},"* | *",$url,"*) continue ;; esac
    if is_local "$url"; then set -- "$1,$url"; fi
  done
  echo "$1"
}

# still_open PRESENT: without the listeners that the file has dropped.
still_open() {
  echo "$1" | tr , '\n' | while read -r url; do
    case " $CLOSED " in *" $url "*) ;; *) echo "$url" ;; esac
  done | paste -s -d , -
}

# listed_or_local WANTED PRESENT: without the listeners that a new list closes.
listed_or_local() {
  echo "$2" | tr , '\n' | while read -r url; do
    case ,$1, in *",$url,"*) echo "$url" ;; *) if is_local "$url"; then echo "$url"; fi ;; esac
  done | paste -s -d , -
}

is_local() {
  case $1 in *//127.* | *//localhost:* | *"//[::1]:"* | unix:* | unixs:*) ;; *) return 1 ;; esac
}

# narrowed WANTED PRESENT: 0.0.0.0 only stands for a host name, so the address that etcd listens on takes its place.
# The listeners on other ports count only if the port changes.
narrowed() {
  port=${1##*//0.0.0.0:}
  port=${port%%,*}
  case $2, in *":$port,"*) ;; *) port='[0-9]+' ;; esac
  for address in $(echo "$2" | tr , '\n' | sed -nE "s,^https?://(.*):$port\$,\\1,p" | tr -d '[]'); do
    case $address in
    127.* | localhost | ::1) continue ;;
    0.0.0.0 | ::) ;;
    # The host may have been given another address.
    *) ! command -v ip >/dev/null || ip -o address | grep -qF " $address/" || continue ;;
    esac
    case $address in *:*) address=[$address] ;; esac
    echo "$1" | sed "s,//0\.0\.0\.0:,//$address:,g"
    return
  done
  may_listen_everywhere
  echo "$1"
}

# Only a new member has no listener that 0.0.0.0 would widen.
may_listen_everywhere() {
  [ "$IS_NEW" = yes ] ||
    fail "$MEMBER may begin to listen on all addresses" "set host.listenPeerURLs and host.listenClientURLs"
  echo "$MEMBER will listen on all addresses: to avoid that, set host.listenPeerURLs and host.listenClientURLs" >&2
}

# Puts the settings of the member that the unit does not have yet into `missing`.
compare_settings() {
  read_settings
  missing=$(
    echo "$SETTINGS" | while IFS= read -r line; do
      name=${line%%=*} new=${line#*=}
      setting "$name"
      case " $GUESSED " in *" $name "*) new=$(narrowed "$new" "$value") || exit 1 ;; esac
      kept=$value
      case " $NEW_LISTS " in *" $name "*) kept=$(listed_or_local "$new" "$value") ;; esac
      case $name in ETCD_LISTEN_*) new=$(listen "$new" "$(still_open "$kept")") ;; esac
      [ "$new" = "$value" ] || echo "$name=$new"
    done
  ) || exit 1
}

# without_secrets SETTINGS: prints the settings for a message.
without_secrets() {
  printf '%s\n' "$1" | while IFS= read -r line; do
    case " $SECRETS " in *" ${line%%=*} "*) line="${line%%=*}=(as in the topology file)" ;; esac
    printf '%s\n' "$line"
  done
}

# etcd exits if a setting is both a flag and a variable, and ignores variables if it has a configuration file.
may_write() {
  [ -n "$missing" ] || return 0
  setting ETCD_CONFIG_FILE
  names=$(echo "$missing" | cut -d = -f 1)
  if [ "$WRITES" = no ] || [ -n "$value" ] || flags | cut -d = -f 1 | grep -qxF "$names"; then
    fail "$UNIT lacks settings of $MEMBER
$(without_secrets "$missing")" "add them to the unit's configuration"
  fi
}

# Atomically rewrites the last environment file that the unit reads, keeping its other lines.
write_settings() {
  [ -n "$missing" ] || return 0
  file=$(property EnvironmentFiles | sed -n 's/ (ignore_errors=.*//p' | tail -n 1)
  if [ -z "$file" ]; then
    file=/etc/default/${UNIT%.service}
    labelled mkdir -p "/etc/systemd/system/$UNIT.d"
    labelled mkdir -p "${file%/*}"
    printf '[Service]\nEnvironmentFile=-%s\n' "$file" >"/etc/systemd/system/$UNIT.d/settings.conf"
    systemctl daemon-reload
  fi
  case $file in *[*?]*) fail "$UNIT lacks settings of $MEMBER
$(without_secrets "$missing")" "add them to one of $file" ;; esac
  file=$(readlink -m "$file")
  [ -e "$file" ] || install -m 600 /dev/null "$file"
  rm -f "$file.old" "$file.new"
  cp -a "$file" "$file.old"
  chmod go= "$file.old"
  # With a secret, the new file is private from the start. systemd reads it as root.
  if [ -n "$SECRETS" ]; then cp -a "$file.old" "$file.new"; else cp -a "$file" "$file.new"; fi
  echo "$missing" | awk -F = '
    FNR == NR { lines[$1] = $0; order[++count] = $1; next }
    goes_on { goes_on = /\\$/; next }
    $1 in lines { goes_on = /\\$/; if (!written[$1]++) print lines[$1]; next }
    { print }
    END { for (i = 1; i <= count; i++) if (!written[order[i]]) print lines[order[i]] }
  ' - "$file.old" >"$file.new"
  flush "$file.new" "$file.old"
  mv "$file.new" "$file"
  flush "$file"
}
