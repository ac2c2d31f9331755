# store_originals BASE64: durably replaces the values that the settings had before etcdplan wrote them. They may be secret.
store_originals() {
  [ -n "$ORIGINALS_NAME" ] || return 0
  originals=/var/lib/etcdplan/originals/$ORIGINALS_NAME
  if [ -z "$1" ]; then
    rm -f "$originals"
  elif [ ! -e "$originals" ] || [ "$(base64 -w 0 "$originals")" != "$1" ]; then
    (umask 077 && mkdir -p "${originals%/*}" && printf %s "$1" | base64 -d >"$originals.new") ||
      fail "cannot write $originals.new" "free up space there"
    flush "$originals.new"
    mv -f "$originals.new" "$originals"
  fi
  flush "$originals"
}
