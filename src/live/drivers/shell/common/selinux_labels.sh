# SELinux gives a new file the label of its folder, even if the policy has another one for its path.
SELINUX=/sys/fs/selinux

# label_of PATH dir|file: the label that a path has, or is to get. Without a rule of its own, that is the label of its
# folder, which the operator may have set with chcon. restorecon would discard that choice.
label_of() (
  [ ! -e "$1" ] || exec stat -L -c %C "$1"
  path=$(readlink -m "$1")
  label=$(label_by_policy "$path" "$2")
  case $label in
  '' | "$(label_by_policy "$(dirname "$path")" dir)") label_of "$(dirname "$path")" dir ;;
  *) echo "$label" ;;
  esac
)

label_by_policy() {
  PATH=$PATH:/usr/sbin matchpathcon -n -m "$2" "$1" 2>/dev/null | grep : || true
}

# label_as PATH dir|file NEW: labels what is about to be renamed to PATH. Some file systems store no labels.
label_as() {
  [ ! -e "$SELINUX/enforce" ] || chcon -R "$(label_of "$1" "$2")" "$3" 2>/dev/null || true
}

# labelled COMMAND... FOLDER: runs a command that makes a folder and its parents, and labels those that are new.
labelled() {
  for last_argument; do :; done
  label_after "$last_argument" "$@"
}

label_after() (
  path=$1
  shift
  [ -e "$SELINUX/enforce" ] && [ ! -e "$path" ] || exec "$@"
  label=$(label_of "$path" dir)
  label_after "$(dirname "$path")" "$@" || exit
  chcon "$label" "$path" 2>/dev/null || true
)
