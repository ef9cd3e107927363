// Compares Portal's groupcache with plain lru-cache and with groupcache for Go. It measures gets
// that hit the local cache, and gets that hit the cache of the key's owner, which is another
// process on the same machine. Run `npm run build` first.
//
//     node bench/groupcache.mjs [seconds] [rounds]
import { spawn, spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { LRUCache } from "lru-cache";
import { GroupCache } from "portal-kv/groupcache";
import { freePorts } from "../test/support/free-ports.mjs";
import { describeMachine } from "./support/machine.mjs";
import { formatNumber, median } from "./support/report.mjs";

const here = dirname(fileURLToPath(import.meta.url));
const goProgram = join(here, ".cache/groupcache-go");
const keys = Array.from({ length: 1_000 }, (_, i) => `users/${i}`);
const value = new Uint8Array(256);
const rows = {
  local: "answered by the local cache, one after the other",
  remote1: "answered by the owner, one after the other",
  remote100: "answered by the owner, 100 at a time",
};

const [role = "3", ...rest] = process.argv.slice(2);
if (role === "own") await own(...rest);
else if (role === "ask") console.log(JSON.stringify(await ask(...rest)));
else await compare(Number(role), Number(rest[0] ?? 3));

async function compare(seconds, rounds) {
  const results = [];
  const kinds = buildGo() ? ["portal", "go"] : ["portal"];
  for (let round = 0; round < rounds; round++) {
    results.push({ kind: "lru", figures: { local: await measureLru(seconds) } });
    for (const kind of kinds) results.push({ kind, figures: await measurePair(kind, seconds) });
  }
  const cell = (kind, row, field) => {
    const ofKind = results.filter((one) => one.kind === kind && one.figures[row]);
    return formatNumber(median(ofKind.map(({ figures }) => figures[row][field])));
  };
  for (const line of describeMachine()) console.log(`- ${line}`);
  console.log(
    "\n| gets | lru-cache /s | Portal /s | Go /s | lru-cache CPU µs | Portal CPU µs | Go CPU µs |",
  );
  console.log(`| --- |${" ---: |".repeat(6)}`);
  for (const [row, title] of Object.entries(rows)) {
    const cells = ["rate", "cpuMicros"].flatMap((field) =>
      ["lru", "portal", "go"].map((kind) => cell(kind, row, field)),
    );
    console.log(`| ${[title, ...cells].join(" | ")} |`);
  }
}

/** Builds the Go program. Logs the reason and returns false if Go or the module is unavailable. */
function buildGo() {
  mkdirSync(dirname(goProgram), { recursive: true });
  const built = spawnSync("go", ["build", "-o", goProgram, "."], {
    cwd: join(here, "groupcache-go"),
    encoding: "utf8",
  });
  if (built.status === 0) return true;
  console.error(`skipping groupcache for Go: ${built.error?.message ?? built.stderr}`);
  return false;
}

async function measurePair(kind, seconds) {
  const ports = await freePorts(2);
  const [owner, requester] = ports.map((port) =>
    kind === "go" ? `http://127.0.0.1:${port}` : `127.0.0.1:${port}`,
  );
  const command = kind === "go" ? [goProgram] : [process.execPath, fileURLToPath(import.meta.url)];
  const start = (...args) =>
    spawn(command[0], [...command.slice(1), ...args], { stdio: ["ignore", "pipe", "inherit"] });
  const child = start("own", owner, requester);
  try {
    await new Promise((resolve, reject) => {
      child.stdout.once("data", resolve);
      child.once("close", () =>
        reject(new Error(`${kind}: the owner process exited during startup`)),
      );
    });
    const requesting = start("ask", requester, owner, String(seconds));
    let text = "";
    for await (const chunk of requesting.stdout) text += chunk;
    return JSON.parse(text);
  } finally {
    child.kill("SIGKILL");
  }
}

async function own(address, other) {
  const cache = await GroupCache.start({ listen: address, peers: [other] });
  for (const name of ["local", "remote"]) cache.group(name, { load: () => value });
  console.log("ready");
}

async function ask(address, other, seconds) {
  const cache = await GroupCache.start({ listen: address, peers: [other] });
  const local = cache.group("local", { load: () => value });
  await Promise.all(keys.map((key) => local.get(key)));
  // The cache is too small to hold copies, so every get goes to the owner. A key that is loaded in
  // this process belongs to it, and is left out of the remote rows.
  const loadedHere = new Set();
  const load = (key) => loadedHere.add(key) && value;
  const remote = cache.group("remote", { load, bytesMax: 64 * 1024 });
  await Promise.all(keys.map((key) => remote.get(key)));
  const owned = keys.filter((key) => !loadedHere.has(key));
  const figures = {
    local: await measure((key) => local.get(key), keys, 1, Number(seconds)),
    remote1: await measure((key) => remote.get(key), owned, 1, Number(seconds)),
    remote100: await measure((key) => remote.get(key), owned, 100, Number(seconds)),
  };
  await cache.close();
  return figures;
}

async function measureLru(seconds) {
  const lru = new LRUCache({ maxSize: 64 << 20, sizeCalculation: (bytes) => bytes.length });
  for (const key of keys) lru.set(key, value);
  return measure((key) => lru.get(key), keys, 1, seconds);
}

/** Runs the load twice and returns the second result. The first run warms up the JIT compiler. */
async function measure(...args) {
  await run(...args);
  return run(...args);
}

/**
 * Runs `callers` concurrent loops of gets. A synchronous result is not awaited, because the await
 * would dominate the measurement.
 */
async function run(get, requestKeys, callers, seconds) {
  const startedAt = performance.now();
  const cpuBefore = process.cpuUsage();
  const endAt = startedAt + seconds * 1_000;
  let count = 0;
  const call = async (first) => {
    for (let at = first, own = 0; own % 256 !== 0 || performance.now() < endAt; own++) {
      const got = get(requestKeys[at]);
      if (got instanceof Promise) await got;
      count++;
      at += callers;
      if (at >= requestKeys.length) at = (at + 1) % callers;
    }
  };
  await Promise.all(Array.from({ length: callers }, (_, caller) => call(caller)));
  const { user, system } = process.cpuUsage(cpuBefore);
  return {
    rate: count / ((performance.now() - startedAt) / 1_000),
    cpuMicros: (user + system) / count,
  };
}
