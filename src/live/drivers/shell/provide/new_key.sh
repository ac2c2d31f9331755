# new_key ecdsa|rsa: prints a new private key and then its public key, both as PEM.
new_key() (
  set -eu
  umask 077
  folder=$(mktemp -d -p /run 2>/dev/null || mktemp -d)
  trap 'rm -r "$folder"' EXIT
  trap exit HUP PIPE TERM
  if command -v ssh-keygen >/dev/null; then
    with_ssh_keygen "$1" "$folder/key" </dev/null
  else
    with_openssl "$1" "$folder/key" </dev/null
  fi
)

with_ssh_keygen() {
  case $1 in rsa) bits=2048 ;; *) bits=256 ;; esac
  ssh-keygen -q -t "$1" -b "$bits" -m PEM -N '' -f "$2" && cat "$2" && ssh-keygen -e -m PKCS8 -f "$2.pub"
}

# For a host with another ssh server than OpenSSH.
with_openssl() {
  case $1 in
  rsa) openssl genrsa -out "$2" 2048 ;;
  *) openssl ecparam -genkey -noout -name prime256v1 -out "$2" ;;
  esac && cat "$2" && openssl pkey -in "$2" -pubout
}
