printf '\ndata-dir %s\nwal-dir %s\n' "$DATA_DIR" "$WAL_DIR"
