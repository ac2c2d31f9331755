found=$(data)
[ "$found" = "its data" ] || fail "$DATA_DIR has $found; expected the data of $MEMBER" \
  "set host.dataDir in the topology file to the member's data directory"
keep_down
