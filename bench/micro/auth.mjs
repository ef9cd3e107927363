// Measures what authentication adds to applying a Put: decoding the principal from the entry's
// header and checking its permission. It reports CPU time, so other load on the machine has little
// effect. Run `npm run build` first.
//
//     node bench/micro/auth.mjs
const dist = process.env.PORTAL_DIST ?? "../../dist";
const load = (path) => import(`${dist}/src/${path}.js`);
const { SlabAllocator } = await load("base/encoding/slab-allocator");
const { AuthInfo } = await load("store/auth/auth-info");
const { AuthStore } = await load("store/auth/auth-store");
const changes = await load("store/auth/auth-changes");
const { AuthGate } = await load("store/member/apply/auth-gate");
const { PrincipalCache } = await load("store/member/apply/principal-cache");
const { encodeCommand, CommandView } = await load("store/member/apply/command");
const { Lessor } = await load("store/lease/lessor");
const { MemoryBackend } = await load("store/storage/memory-backend");

const rounds = 2_000_000;
const bytes = (text) => Buffer.from(text);
const readWrite = 2;

const rows = { stage() {} };
const auth = AuthStore.open({ rows, tables: new MemoryBackend() });
const readClocks = () => ({ memberId: 1n, nowMs: 0, wallMs: 0, uptimeMs: 0 });
const lessor = new Lessor({ minTtlSeconds: 1 }, { rows, backend: new MemoryBackend(), readClocks });
const gate = new AuthGate(auth, lessor);

addUser("root", "root");
addUser("alice", "prefix");
grantAll("prefix", 1, () => ["app/", "app0"]);
addUser("bob", "ranges");
grantAll("ranges", 1000, (i) => [`app/${i}/`, `app/${i}0`]);
addUser("carol", "keys");
grantAll("keys", 10_000, (i) => [`app/${i}/key`, ""]);
for (let i = 0; i < 200; i++) addUser(`user${i}`, "prefix");
changes.enableAuth(auth);

const message = Buffer.alloc(300, 1);
const keys = Array.from({ length: 1000 }, (_, i) => `app/${i}/key`);

measure("authentication disabled", [undefined], false);
measure("root", ["root"]);
measure("a user with one prefix", ["alice"]);
measure("a user with 1,000 ranges", ["bob"]);
measure("a user with 10,000 keys", ["carol"]);
measure(
  "200 users in turn",
  Array.from({ length: 200 }, (_, i) => `user${i}`),
);

function addUser(name, role) {
  const request = { name, password: "", hashedPassword: "", options: undefined };
  expectOk(changes.addUser(auth, request));
  if (!auth.role(role)) expectOk(changes.addRole(auth, { name: role }));
  expectOk(changes.grantRole(auth, { user: name, role }));
}

function grantAll(name, count, rangeOf) {
  const permissions = Array.from({ length: count }, (_, i) => {
    const [key, rangeEnd] = rangeOf(i).map(bytes);
    return { permType: readWrite, key, rangeEnd };
  });
  auth.putRole({ name, permissions });
  auth.bumpRevision();
  auth.changed({ type: "other" });
}

function expectOk(refusal) {
  if (refusal) throw new Error(refusal.message);
}

function measure(title, users, enabled = true) {
  const principals = new PrincipalCache();
  const view = new CommandView();
  auth.setEnabled(enabled);
  const entries = users.map((user) => {
    const info = user && new AuthInfo(user, auth.revision);
    return encodeCommand(
      4,
      1,
      2,
      message,
      0,
      message.length,
      new SlabAllocator(),
      info?.headerBytes,
    );
  });
  const once = (count) => {
    const started = process.cpuUsage();
    for (let i = 0; i < count; i++) {
      const entry = entries[i % entries.length];
      view.read(entry);
      if (auth.enabled)
        gate.principal = principals.read(entry, view.principalStart, view.principalEnd);
      if (gate.put(keys[i % keys.length], 0n, false)) throw new Error("refused");
    }
    return (process.cpuUsage(started).user * 1000) / count;
  };
  once(rounds / 4);
  const runs = Array.from({ length: 5 }, () => once(rounds)).sort((a, b) => a - b);
  console.log(
    `${title.padEnd(32)} ${runs[2].toFixed(0).padStart(5)} ns (including decoding the entry)`,
  );
}
