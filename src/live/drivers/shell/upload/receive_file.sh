# Writes SIZE bytes of standard input to FILE, which appears only if its digest is SHA256.
set -eu
umask 077
[ -e "$(dirname "$FILE")" ] ||
  (umask 022 && labelled mkdir -p "$(dirname "$(dirname "$FILE")")" && labelled mkdir -m 700 "$(dirname "$FILE")")
# An earlier run may still be writing there.
rm -f "$FILE".part-*
part=$FILE.part-$$
trap 'rm -f "$part"' EXIT
digest=$(head -c "$SIZE" | tee "$part" | sha256sum | cut -d ' ' -f 1)
if [ "$digest" != "$SHA256" ] || [ "$(stat -c %s "$part")" != "$SIZE" ]; then
  echo "the received file differs from the file that was sent" >&2
  exit 1
fi
chmod "$MODE" "$part"
sync "$part"
mv -f "$part" "$FILE"
