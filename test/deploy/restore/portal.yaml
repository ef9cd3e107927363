app: shop
domains: [shop.example.com]
keep: [uploads, db.sqlite3, dumps]
release: >-
  sqlite3 -cmd ".timeout 30000" db.sqlite3 "PRAGMA journal_mode = WAL; CREATE TABLE IF NOT EXISTS accounts AS
  SELECT 0 AS balance, randomblob(2000) AS notes FROM generate_series(1, 5000)"
backup: test ! -e uploads/broken && echo "$(id -un) $API_KEY" > dumps/all
processes:
  web: node server.cjs
  writer: sh writer.sh
