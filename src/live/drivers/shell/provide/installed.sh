# Read-only, like the probe, whose functions these call.

# installed UNIT PROGRAM: either may be empty, or name something that the host lacks.
installed() {
  printf 'machine %s\n' "$(uname -m)"
  owner=nobody
  [ -z "$1" ] || show_unit "$1" LoadState,User,FragmentPath,DropInPaths
  if [ -n "$1" ] && [ "$(shown LoadState)" != not-found ]; then
    owner=$(shown User)
    printf 'groups %s\nunit %s\n' "$(id -Gn "${owner:-root}")" "$(unit_text | base64 -w 0)"
  fi

  if [ "$(head -c 2 "$2")" = '#!' ]; then
    echo script
  elif [ -f "$2" ]; then
    account "${owner:-root}" '' >/dev/null
    as_etcd timeout 5 "$2" --version | sed -n 's/^etcd Version: /version /p'
  fi
}

# The unit and its drop-ins, without those that end at a reboot or apply to all services.
unit_text() {
  for file in $(shown FragmentPath) $(shown DropInPaths); do
    case $file in /run/*.conf | */service.d/*) ;; *) cat "$file" && echo ;; esac
  done
}

# A running program whose file was replaced still has that path.
real_paths() {
  for path; do
    real=$(real_path "$path")
    printf 'path %s\nreal %s\n' "$path" "${real% (deleted)}"
  done
}

# The files that exist, each with its package. dpkg may know a file in /usr/bin only as one in /bin.
owners() {
  for file; do
    [ -e "$file" ] || continue
    real_paths "$file"
    if command -v dpkg-query >/dev/null; then
      dpkg-query --search "$real" "${real#/usr}" | grep -v '^\(local \)\?diversion ' | cut -d : -f 1
    elif rpm --query --file "$real" >/dev/null; then
      rpm --query --file --queryformat '%{NAME}\n' "$real"
    elif command -v pacman >/dev/null; then
      pacman --query --owns --quiet "$real"
    fi | sed 's/^/package /'
  done
}
