found=$(data)
[ "$found" = whole ] || fail "$DATA_DIR has $(in_words "$found"); expected the data of $MEMBER" \
  "set host.dataDir in the topology file to the member's data directory"
keep_down
