// Compares a site under a domain with a plain Caddy that points straight at the same kind of app.
// Portal's CPU time is that of the agent and its companions: Caddy, the forwarder and the guard.
import { execFileSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { freePorts } from "../../test/support/free-ports.mjs";
import { spawnServer } from "../../test/support/servers.mjs";
import { until } from "../../test/support/until.mjs";
import { needPackages } from "../../tools/debian-packages.mjs";
import { capture } from "../support/h2load.mjs";
import { cpuSeconds } from "../support/process-stats.mjs";

export const title = "The front door and plain Caddy";
export const baseline = "Caddy";

const loads = { "5 bytes": 5, "100 kB": 100_000, "1 MB": 1_000_000 };
const app = `const bytes = Buffer.alloc(1_000_000, "x");
require("node:http")
  .createServer((request, reply) => reply.end(bytes.subarray(0, Number(request.url.slice(1)))))
  .listen(process.env.PORT, "127.0.0.1");`;

export function prepare() {
  needPackages({ caddy: "caddy", wrk: "wrk" });
}

export async function run(context) {
  const folder = mkdtempSync(join(context.folder, "door-"));
  const [port] = await freePorts(1);
  const start = context.server.name === baseline ? startCaddy : startPortal;
  const pids = await start(context, folder, port);
  const url = `http://127.0.0.1:${port}`;
  const load = async (bytes, seconds, ...flags) => {
    const options = ["-t1", "-c32", `-d${seconds}s`, "--timeout=20s", "-HHost: shop.test"];
    const output = await capture("wrk", [...options, ...flags, `${url}/${bytes}`]);
    if (/Non-2xx|Socket errors/.test(output)) throw new Error(`requests failed:\n${output}`);
    return Number(/(\d+) requests in/.exec(output)[1]);
  };
  await until("the site does not answer", () => load(5, 1).catch(() => 0));
  await load(5, context.scaled(6));
  const usedSeconds = () => pids().reduce((sum, pid) => sum + cpuSeconds(pid), 0);
  const measure = async (row, bytes, seconds, ...flags) => {
    const before = usedSeconds();
    const count = await load(bytes, seconds, ...flags);
    const cpuMicros = ((usedSeconds() - before) * 1e6) / count;
    context.record(row, { rate: count / seconds, cpuMicros });
  };
  for (const [size, bytes] of Object.entries(loads))
    await measure(`Responses of ${size}`, bytes, context.scaled(4));
  // At full speed, the request log omits most lines. At this rate, it writes all of them.
  const script = join(folder, "paced.lua");
  writeFileSync(script, "function delay() return math.random(40, 120) end");
  await measure("Responses of 5 bytes, all logged", 5, context.scaled(8), `--script=${script}`);
}

function launch(context, command, env) {
  const server = spawnServer({ command, env });
  context.defer(() => server.terminate());
  return server;
}

async function startCaddy(context, folder, port) {
  const [PORT] = await freePorts(1);
  launch(context, [process.execPath, "-e", app], { PORT });
  const config = join(folder, "Caddyfile");
  const site = `http://:${port} {\n bind 127.0.0.1\n reverse_proxy 127.0.0.1:${PORT}\n}\n`;
  writeFileSync(config, `{\n admin off\n auto_https off\n}\n${site}`);
  const env = { XDG_DATA_HOME: folder, XDG_CONFIG_HOME: folder };
  const { pid } = launch(context, ["caddy", "run", "--config", config], env);
  return () => [pid];
}

async function startPortal(context, folder, port) {
  const store = await context.start({});
  const portal = [
    ...context.server.command.slice(0, -1),
    `--endpoints=${store.members[0].endpoint}`,
  ];
  const [httpsPort] = await freePorts(1);
  const data = join(folder, "agent");
  const ports = [`--http-port=127.0.0.1:${port}`, `--https-port=127.0.0.1:${httpsPort}`];
  const agent = ["agent", "--name=one", `--data-dir=${data}`, "--stop-workers", ...ports];
  launch(context, [...portal, ...agent]);
  const code = mkdtempSync(join(folder, "app-"));
  writeFileSync(join(code, "server.cjs"), app);
  const deploy = ["worker", "deploy", "web", code, "--domain=http://shop.test"];
  const words = [...deploy, "update.healthyMs=1s", "--", process.execPath, "server.cjs"];
  execFileSync(portal[0], [...portal.slice(1), ...words], { stdio: "pipe" });
  return () => readdirSync("/proc").filter((pid) => isCompanion(pid, data));
}

function isCompanion(pid, dataFolder) {
  try {
    const text = ["cmdline", "environ"].map((file) => readFileSync(`/proc/${pid}/${file}`)).join();
    return /^\d+$/.test(pid) && text.includes(dataFolder) && !text.includes("server.cjs");
  } catch {
    return false;
  }
}
