// The release command. The server cannot start until it has run.
const database = require("better-sqlite3")("data/shop.db");

database.pragma("journal_mode = WAL");
database.exec("CREATE TABLE IF NOT EXISTS uploads (name TEXT PRIMARY KEY)");
