# Writes the settings files. Fails before the first write if someone has edited one since etcdplan read it.
# `each_file FUNCTION` is generated at the top of the script, and calls the function once per file.
write_files() {
  last_written=
  each_file is_unchanged
  store_originals "$ORIGINALS_BEFORE"
  each_file write_file
  [ "$ORIGINALS_AFTER" = "$ORIGINALS_BEFORE" ] || store_originals "$ORIGINALS_AFTER"
}

# These take: PATH DIGEST-BEFORE DIGEST-AFTER MODE-IF-NEW OWNER-IF-NEW BASE64
is_unchanged() {
  [ "$(digest "$1")" = "$2" ] || is_written "$@" || fail "$1 has changed since etcdplan read it" "run the same command again"
}

# A script that has lost its connection may have written a stopped pod's manifest since the probe, and put it back.
is_written() {
  [ "$(digest "$1")" != "$3" ] || return 0
  [ "$SUPERVISOR" = pod ] && [ "$1" = "$(parked "$MANIFEST")" ] && [ "$(digest "$MANIFEST")" = "$3" ]
}

# The names of the new and the old file begin with a dot, so that neither a wildcard nor the kubelet finds them.
write_file() {
  ! is_written "$@" || return 0
  file=$(readlink -m "$1")
  folder=$(dirname "$file")
  hidden=$folder/.$(basename "$file" | sed 's/^\.//')
  labelled mkdir -p "$folder"
  rm -f "$hidden.new"
  if [ -e "$file" ]; then
    cp -a "$file" "$hidden.old"
    cp -a "$file" "$hidden.new"
  else
    install -m "$4" -o "$5" /dev/null "$hidden.new"
    label_as "$file" file "$hidden.new"
  fi
  printf %s "$6" | base64 -d >"$hidden.new"
  [ "$(digest "$hidden.new")" = "$3" ] || fail "cannot write $hidden.new" "free up space there"
  flush "$hidden.new" "$hidden.old"
  mv -f "$hidden.new" "$file"
  flush "$file"
  last_written=$1
}

digest() {
  if [ -e "$1" ]; then sha256sum <"$1" | cut -d ' ' -f 1; else echo none; fi
}
