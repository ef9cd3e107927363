# Moves money between two distant rows for ever. The balances of an intact database add up to zero.
while sleep 0.02; do
  echo "BEGIN IMMEDIATE; UPDATE accounts SET balance = balance + 1 WHERE rowid = 1;
    UPDATE accounts SET balance = balance - 1 WHERE rowid = 2 + abs($(date +%N)) % 4999; COMMIT;"
done | sqlite3 -cmd ".timeout 30000" -cmd "PRAGMA wal_autocheckpoint = 10" db.sqlite3
