# Read-only. Prints what may start etcd again after it is stopped, in the format of check.sh.
found=$(data)
if [ "$found" != "the data of another member" ]; then
  report_problems has_no_other_supervisor supervisor_is_known
  [ ! -e "$DATA_DIR/member" ] || printf 'directory %s\nwal %s\n' "$DATA_DIR" "$WAL_DIR"
  if is_its_unit; then echo "unit $UNIT"; fi
fi
echo end
