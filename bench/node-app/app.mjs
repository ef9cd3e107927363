// The Express app of ../support/express-workload.mjs. It prints its port when it is ready.
//
//     node app.mjs NODE_MODULES embedded|blocking|sqlite DIRECTORY CHECKOUT
//     node app.mjs NODE_MODULES portal|redis HOST:PORT CHECKOUT
//
// Every store replies only after it has synced a write. The app trusts X-Forwarded-For, as it would
// behind a proxy, so that each user has a counter of their own.
import { createRequire } from "node:module";
import { join } from "node:path";

const [modules, kind, place, checkout] = process.argv.slice(2);
const load = (name) => import(join(checkout, "dist/src", name));
const { PortalRateLimitStore } = await load("adapters/express-rate-limit.js");
const { createSessionStore } = await load("adapters/express-session.js");
const { Client, Portal } = await load("index.js");
const require = createRequire(modules);
const express = require("express");
const session = require("express-session");
const { rateLimit } = require("express-rate-limit");

const stores = await {
  embedded: () => embeddedStores({}),
  blocking: () => embeddedStores({ "blocking-wal-writes": "true" }),
  portal: () => portalStores(new Client(place)),
  redis: redisStores,
  sqlite: sqliteStores,
}[kind]();
const limiter = rateLimit({ store: stores.limits, windowMs: 60_000, limit: 1e9 });
const sessions = session({
  store: stores.sessions,
  secret: "benchmark",
  resave: false,
  saveUninitialized: false,
  cookie: { maxAge: 30 * 86_400_000 },
});

const app = express().set("trust proxy", 1);
app.get("/login", sessions, (request, response) => {
  const user = { id: request.ip, name: "Ann Example", email: "ann@example.com", roles: ["member"] };
  Object.assign(request.session, { user, csrfToken: "0123456789abcdef".repeat(4), edits: 0 });
  response.send("welcome");
});
app.get("/sessions", sessions, showPage);
app.get("/limiter", limiter, (_, response) => response.send("ok"));
app.get("/both", limiter, sessions, showPage);
const server = app.listen(0, "127.0.0.1", () => console.log(`port ${server.address().port}`));
// The connections are idle during the other app's turn.
server.keepAliveTimeout = 0;
// A normal exit lets --cpu-prof write its profile.
process.on("SIGTERM", () => process.exit());

function showPage(request, response) {
  if (request.session.user?.id !== request.ip) return response.status(401).send("no session");
  if (request.url.endsWith("?edit")) request.session.edits += 1;
  response.send(`hello, ${request.session.user.name}`);
}

async function embeddedStores(flags) {
  return portalStores((await Portal.start({ dataDir: place, flags })).client);
}

function portalStores(client) {
  return {
    sessions: createSessionStore(session, client),
    limits: new PortalRateLimitStore(client, "all"),
  };
}

async function redisStores() {
  const client = await require("redis")
    .createClient({ url: `redis://${place}` })
    .connect();
  // connect-redis cannot be required.
  const { RedisStore } = await import(join(modules, "connect-redis/dist/connect-redis.js"));
  const sendCommand = (...words) => client.sendCommand(words);
  return {
    sessions: new RedisStore({ client }),
    limits: new (require("rate-limit-redis").RedisStore)({ sendCommand }),
  };
}

/** The rate limiter's store is one prepared statement, which is the least that SQLite can do. */
function sqliteStores() {
  const client = new (require("better-sqlite3"))(join(place, "app.db"));
  client.pragma("journal_mode = WAL");
  client.pragma("synchronous = FULL");
  client.exec(
    "CREATE TABLE limits (key TEXT PRIMARY KEY, hits INTEGER, reset INTEGER) WITHOUT ROWID",
  );
  const count = client.prepare(`
    INSERT INTO limits VALUES (@key, 1, @now + 60000) ON CONFLICT DO UPDATE
    SET hits = iif(reset > @now, hits + 1, 1), reset = iif(reset > @now, reset, excluded.reset)
    RETURNING hits, reset`);
  const increment = (key) => {
    const { hits, reset } = count.get({ key, now: Date.now() });
    return { totalHits: hits, resetTime: new Date(reset) };
  };
  const unused = () => {
    throw new Error("the benchmark only increments");
  };
  return {
    sessions: new (require("better-sqlite3-session-store")(session))({ client }),
    limits: { increment, decrement: unused, resetKey: unused },
  };
}
