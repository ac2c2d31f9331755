# The probe before this script has found out whose unit this is, and what else starts etcd on this data.
is_its_unit() {
  [ "$UNIT" != none ]
}

has_no_other_supervisor() {
  [ -z "$STARTER" ] || fail "$STARTER would start $MEMBER again" "$REMEDY"
}
