found=$(data)
[ "$found" = "its data" ] || fail "$DATA_DIR has $found, and not that of $MEMBER" "write where its data is: host.dataDir"
keep_down
