// The steps that run on Windows, in a built clone: `npm start`, the README's tour, workers, and a crash
// and restart. wine.test.mjs imports this file for the titles, so the import has no side effects.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { promisify } from "node:util";
import { freePorts } from "../../support/free-ports.mjs";
import { until } from "../../support/until.mjs";

let folder;
let pidFile;
let endpoint;
let peer;
let env;
let client;
let prefix;
let launcher;
/** The output of the latest `npm start`. */
export let printed = "";

const pids = () => (existsSync(pidFile) ? readFileSync(pidFile, "utf8") : "");
const pidOf = (role) => Number(new RegExp(`^${role} (\\d+)`, "m").exec(pids())?.[1]);

/** Must be called before the first step. */
export async function prepare() {
  const library = await import("portal-kv");
  folder = mkdtempSync(join(tmpdir(), "portal tour "));
  pidFile = join(folder, "pids");
  [endpoint, peer] = [await freeAddress(), await freeAddress()];
  env = { ...process.env, PORTAL_ENDPOINTS: endpoint };
  client = new library.Client({ endpoints: endpoint });
  prefix = library.prefix;
}

export const steps = {
  async "npm start serves from a new directory, and prints commands for Windows"() {
    await start();
    assert.match(printed, /bin\\portal put/);
  },

  async "the README's keys, through bin\\portal"() {
    const line = `bin\\portal put greeting hello && bin\\portal put greeting "good bye"`;
    const { stdout } = await promisify(execFile)(line, { env, shell: true });
    assert.equal(stdout, "OK\nOK\n");
    assert.equal((await client.get("greeting")).text, "good bye");
  },

  async "lock and watch pass arguments to a .cmd file as text"() {
    writeFileSync(join(folder, "show.cjs"), "console.log(JSON.stringify(process.argv.slice(2)))");
    writeFileSync(join(folder, "show.cmd"), '@node "%~dp0show.cjs" %*\r\n');
    // Wine's cmd.exe expands % repeatedly, so only windows-command.test.ts covers that character.
    const words = ["a b", 'x"&echo injected', "", "^|<>()!OS!", "c:\\d e\\"];
    const command = ["--", join(folder, "show"), ...words];
    assert.deepEqual(JSON.parse(await portal("lock", "nightly", ...command)), words);
    const args = ["bin/portal.cjs", "watch", "greeting", "--rev", "3", ...command];
    const watch = spawn(process.execPath, args, { env });
    let output = "";
    watch.stdout.on("data", (chunk) => {
      output += chunk;
    });
    await until("the watch runs the command", () => output.includes(JSON.stringify(words))).finally(
      () => watch.kill(),
    );
  },

  async "the README's worker is restarted, and stops gracefully"() {
    await portal("worker", "create", "demo", "--", "node", "examples/worker/hello.mjs");
    const logs = () => portal("worker", "logs", "demo");
    // Without a ready check, an instance is ready before its script has started.
    const greeted = (times) =>
      until("the worker greets", async () => (await logs()).split("demo/0, 1\n").length > times);
    const first = await until("demo is ready", () => readyPid("demo"));
    await greeted(1);
    process.kill(first);
    await until(
      "demo is restarted",
      async () => ![undefined, first].includes(await readyPid("demo")),
    );
    await greeted(2);
    await portal("worker", "stop", "demo", "--wait");
    assert.match(await logs(), /hello from demo\/0[\s\S]*goodbye from/);
  },

  async "a deployed directory serves at its stable address, and is updated"() {
    const [app, address] = [join(folder, "app"), await freeAddress()];
    mkdirSync(join(app, "lib"), { recursive: true });
    writeFileSync(join(app, "lib", "secret"), "");
    const flags = ["--exclude", "lib\\secret", "--port", address, "--check", "/"];
    for (const version of ["one", "two"]) {
      const server = `require("http").createServer((_, response) =>
      response.end("${version}" + require("fs").readdirSync("lib"))).listen(process.env.PORT, "127.0.0.1")`;
      writeFileSync(join(app, "server.js"), server);
      const rest = ["update.healthyMs=0", ...flags, "--", "node", "server.js"];
      await portal("worker", "deploy", "web", app, ...rest);
      // Node's fetch fails under Wine 8.
      const [response] = await once(get(`http://${address}/`, { agent: false }), "response");
      assert.equal(await text(response), version);
    }
    await portal("worker", "stop", "web", "--wait");
  },

  async "a shell worker passes a command check, and has its own log beside a namesake"() {
    const run = { shell: `node test\\platforms\\windows\\family.cjs "${pidFile}"` };
    const probe = { command: [join(folder, "show")] };
    const checks = { ready: { probe, intervalMs: 3_000, timeoutMs: 30_000 } };
    const file = join(folder, "worker.json");
    writeFileSync(file, JSON.stringify({ name: "Demo", directory: process.cwd(), run, checks }));
    await portal("worker", "apply", file);
    await until("both processes run", () => pidOf("worker") && pidOf("orphan"));
    await until("Demo is ready", () => readyPid("Demo"));
    assert.doesNotMatch(await portal("worker", "logs", "Demo"), /hello/);
  },

  async "a crash loses no acknowledged write, and the new agent adopts the worker"() {
    const before = await until("Demo is ready", () => readyPid("Demo"));
    let acknowledged = 0;
    const exited = once(launcher, "exit");
    for (; acknowledged < 100; acknowledged++) await client.put(`k/${acknowledged}`, "v");
    // Windows terminates the member and the agent together with their parent.
    launcher.kill();
    await exited;
    await until("the port is free", () => isFree(endpoint));
    await start();
    assert.equal((await client.kv.count(prefix("k/"))).count, acknowledged);
    assert.equal(await until("Demo is ready", () => readyPid("Demo")), before);
    assert.ok(isAlive(pidOf("worker")));
  },

  async "stopping a worker ends its whole process tree"() {
    assert.ok(isAlive(pidOf("orphan")));
    await portal("worker", "stop", "Demo");
    await until(
      "both processes have exited",
      () => !isAlive(pidOf("worker")) && !isAlive(pidOf("orphan")),
    );
  },
};

async function start() {
  const flags = [
    ...["--data-dir", join(folder, "data"), "--listen-native-urls=", "--no-transfer"],
    ...["--listen-client-urls", `http://${endpoint}`, "--listen-peer-urls", `http://${peer}`],
  ];
  printed = "";
  launcher = spawn(process.execPath, ["tools/start.mjs", ...flags]);
  for (const stream of [launcher.stdout, launcher.stderr])
    stream.on("data", (chunk) => {
      printed += chunk;
    });
  await until("the banner is printed", () => {
    assert.equal(launcher.exitCode, null);
    return /put greeting/.test(printed);
  });
  await until(
    "the agent has registered",
    async () => (await client.kv.count(prefix("scheduler/agents/"))).count > 0,
  );
}

async function portal(...args) {
  const command = ["bin/portal.cjs", ...args];
  return (await promisify(execFile)(process.execPath, command, { env })).stdout;
}

/** Returns the PID of the worker's first instance if that is ready. */
async function readyPid(worker) {
  const { instances } = JSON.parse(await portal("worker", "show", worker, "-w", "json"));
  return instances.find(({ ready }) => ready)?.pid;
}

function isAlive(pid) {
  try {
    return process.kill(pid, 0);
  } catch {
    return false;
  }
}

async function freeAddress() {
  const [port] = await freePorts(1);
  return `127.0.0.1:${port}`;
}

async function isFree(address) {
  const server = createServer().listen(Number(address.split(":")[1]), "127.0.0.1");
  return once(server, "listening").then(
    () => once(server.close(), "close"),
    () => false,
  );
}
