# The next script has no process to find the data by.
is_named() {
  for unit in $(etcd_units); do ! is_data_dir "$(directory_of "$unit")" || return 0; done
  is_data_dir /var/lib/etcd
}
[ -z "$(processes)" ] || is_named ||
  fail "only the process of $MEMBER shows that its data is in $DATA_DIR" \
    "set host.dataDir in the topology file to the member's data directory"
