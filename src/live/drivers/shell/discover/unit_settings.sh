# `--data-dir DIR` as ETCD_DATA_DIR=DIR. A unit may have flags in a variable: DAEMON_ARGS=--data-dir DIR.
flags() {
  {
    property ExecStart
    echo "$settings" | sed -n 's/^[A-Z_]*=\(-.*\)/\1 ;/p'
  } | tr -s ' ' '\n' | awk -F = '
    /^[-;]/ && name { print name "true"; name = "" }
    /^-/ {
      name = $1
      gsub(/^-+/, "", name)
      gsub(/-/, "_", name)
      name = "ETCD_" toupper(name) "="
      if (NF == 1) next
      sub(/^[^=]*=/, "")
    }
    name { print name $0; name = "" }'
}

# Prints a configuration file in the same form. Peer TLS settings get a prefix: ETCD_PEER_CERT_FILE.
config_file() {
  awk '
    /^[^ #]/ { peer = /^peer-transport/ ? "PEER_" : "" }
    /^ *[a-z-]+: *[^ #]/ {
      name = toupper($1)
      gsub(/-/, "_", name)
      sub(/:$/, "", name)
      sub(/^ *[a-z-]+: */, "")
      sub(/ +#.*/, "")
      print "ETCD_" peer name "=" $0
    }' "$1"
}

# Collects the unit's etcd settings from its environment, files and flags. The last value wins.
read_settings() {
  settings=$(
    property Environment | tr ' ' '\n'
    property EnvironmentFiles | sed 's/ (ignore_errors=.*//' | while read -r file; do
      # shellcheck disable=SC2086 # it may have wildcards
      awk '{ sub(/\r$/, "") } sub(/\\$/, "") { printf "%s", $0; next } 1' /dev/null $file 2>/dev/null |
        sed -E 's/^[[:blank:]]*([A-Z_0-9]+)[[:blank:]]*=[[:blank:]]*/\1=/; s/[[:blank:]]+$//'
    done
  )
  settings="
$(echo "$settings" | tr -d "\"'")
"
  settings="$settings$(flags | tr -d "\"'")
"
  # With a configuration file, etcd ignores all other settings.
  setting ETCD_CONFIG_FILE
  [ ! -r "$value" ] || settings="
$(config_file "$value" | tr -d "\"'")
ETCD_CONFIG_FILE=$value
"
}

# Puts a setting of the unit into `value`.
setting() {
  value=${settings##*"
$1="}
  if [ "$value" = "$settings" ]; then value=; fi
  value=${value%%"
"*}
}

# The units that run the program etcd, whatever their names: those that systemd has loaded, and disabled ones.
etcd_units() {
  [ -d /run/systemd/system ] || return 0
  {
    systemctl show --all --property Id,ExecStart '*.service' |
      awk -v RS= '/(path=[^ ]*|bin)\/etcd /' | sed -n 's/^Id=//p'
    grep -lsE '^ExecStart=([^ ]*|.*bin/)etcd\b' /etc/systemd/system/*[!@].service /lib/systemd/system/*[!@].service |
      sed 's,.*/,,'
  } | while read -r UNIT; do property Id; done | sort -u
}

# The data directory in the settings of a unit.
directory_of() (
  UNIT=$1
  read_settings
  setting ETCD_DATA_DIR
  echo "$value"
)
