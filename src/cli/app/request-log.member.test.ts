// Tests the request log and the traffic figures through the commands. The agents serve requests
// from the store, but run no instances.

import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { isShort } from "../../../test/support/length.ts";
import { silentLogger as log } from "../../base/log/logger.ts";
import { writeTree } from "../../io/archive/testing/archives.ts";
import { systemDisk as disk } from "../../io/disk/disk.ts";
import { systemMachine } from "../../io/runtime/machine-stats.ts";
import { systemClock as clock } from "../../io/time/clock.ts";
import { agentRecord } from "../../scheduler/agent/lease/machine-report.ts";
import { RequestLogs } from "../../scheduler/agent/request-log/request-logs.ts";
import { reportOf } from "../../scheduler/agent/request-log/testing/reports.ts";
import { serveRequests } from "../../scheduler/agent/requests/serve-requests.ts";
import { queryLogs } from "../../scheduler/commands/monitoring/query-logs.ts";
import { readTraffic } from "../../scheduler/commands/monitoring/read-traffic.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { putJson } from "../../scheduler/shared/store/store.ts";
import { useAppWorld, web } from "./testing/app-world.ts";

ignoreStalls();
const { root, succeed, fail, project, store } = useAppWorld();

async function put(key: string, value: object) {
  await store().commit([], [putJson(key, value)]);
  onTestFinished(async () => void (await store().commit([], [{ delete: key }])));
}

function register(name: string, more = {}) {
  const options = {
    name,
    identity: name,
    version: "1",
    labels: {},
    reserveCpu: 0,
    reserveMemoryBytes: 0,
  };
  const record = agentRecord(options, { machine: systemMachine(root), clock, startedAt: 0 });
  return put(keys.agent(name), { ...record, ...more });
}

async function startAgent(name: string) {
  await register(name);
  const world = { store: store(), clock, disk, log };
  const requestLogs = new RequestLogs(join(root, name), world);
  const server = serveRequests(name, {
    ...world,
    requestLogs,
    folder: { instanceFolder: (worker) => join(root, name, worker) },
    usage: { read: async () => [] },
    assignments: { find: () => undefined },
  });
  const close = async () => void (await Promise.all([server.close(), requestLogs.close()]));
  onTestFinished(close);
  return { requestLogs, close };
}

/** Deploys a site, of which the agent "two" has seen a failure and then "one" a success. */
async function openSite(app: string) {
  const { token } = await project(app, `domains: [${app}.test]\n${web}`);
  await succeed("deploy");
  const [one, two] = [await startAgent("one"), await startAgent("two")];
  const at = Date.now() - 120_000;
  two.requestLogs.record(reportOf(app, [{ at, path: '/"\x9b', cause: "connection reset" }]));
  one.requestLogs.record(reportOf(app, [{ path: "/fine" }]));
  await expect.poll(() => succeed("logs --requests")).toMatch(/reset\n.*fine/);
  const failure = `${app}/requests@two | shop.test GET /"\\x9b 502 4ms 2B ::1 - failed: connection reset\n`;
  return { token, one, at, failure };
}

test("a token reads the requests of its own app from every agent, although no instance runs", async () => {
  const other = await project("other");
  const { token, at, failure } = await openSite("shop");
  expect(await succeed("logs", token)).toBe(failure);
  expect(await succeed("logs web --requests --since 1m", token)).toMatch(
    /^\S+ \| \S+Z .*fine.*\n$/,
  );
  const json = JSON.parse(await succeed("logs --requests --search 502 -w json", token));
  expect(json).toMatchObject({ at, agent: "two", path: '/"\\x9b', status: 502 });
  expect(await succeed("status", token)).toMatch(/requests +2 in.*errors +1 \(50%\).*median 4 ms/s);
  expect(await succeed("status --all")).toMatch(/\/min +50% +5 ms/);
  expect(await fail("logs --requests", other.token)).not.toContain("fine");
  expect(await fail("worker logs shop --requests", other.token)).not.toContain("fine");
});

test("failures appear among an app's lines, and among a worker's only on request", async () => {
  const { failure } = await openSite("mixed");
  await put(keys.claim("mixed", "0"), { agent: "one" });
  writeTree(root, { "one/mixed/log": "started\n" });
  expect(await succeed("logs")).toBe(`${failure}mixed/0 | started\n`);
  expect(await succeed("worker logs mixed --failures")).toBe(await succeed("logs"));
  expect(await succeed("worker logs mixed")).toBe("started\n");
});

test("explains why there is no request log to show", async () => {
  await openSite("wrong");
  await succeed("worker create plain -- true");
  expect(await fail("worker logs plain --requests")).toContain("is not a site");
  expect(await fail("worker logs wrong/0 --requests")).toContain("the whole site");
  expect(await fail("worker logs wrong --requests --agent six")).toContain('no agent "six"');
  expect(await fail("logs --requests --build")).toContain("only one of");
  expect(await fail("logs --since 1s")).toContain("has no log to read");
});

test("names old and lost agents, and shows the requests of the others", async () => {
  const { failure } = await openSite("aged");
  await register("old", { features: ["erase"] });
  await put(keys.access("lost"), { user: "" });
  const shown = await succeed("logs --requests");
  for (const part of ["/fine", '"old" needs an upgrade', '"lost" is offline'])
    expect(shown).toContain(part);
  expect(await succeed("logs")).toBe(failure);
  const { traffic } = JSON.parse(await succeed("status -w json"));
  expect(traffic).toMatchObject({ requests: 2, failures: 1, missing: ["lost", "old"] });
});

test.skipIf(isShort)("gives up on a hung agent", async () => {
  const { token } = await openSite("slow");
  await register("hung");
  const [logs, status] = await Promise.all([succeed("logs", token), succeed("status", token)]);
  expect(logs).toMatch(/reset\n.*"hung" did not respond/);
  expect(status).toMatch(/2 in the last.*through hung are not counted/);
});

test("lists every agent as missing if the store refuses writes", async () => {
  await openSite("full");
  const readOnly = Object.assign(Object.create(store()), {
    read: store().read.bind(store()),
    grantLease: () => Promise.reject(new Error("no space")),
  });
  const { total } = await readTraffic(readOnly, "full", { span: "hour" }, Date.now());
  expect(total.missing).toEqual(["one", "two"]);
});

test("following yields each request once across an agent's restart", async () => {
  const { one } = await openSite("live");
  const stop = new AbortController();
  const query = { requests: true, follow: true, lines: 10, signal: stop.signal };
  let seen = "";
  const reading = (async () => {
    for await (const chunk of queryLogs(store(), "live", query)) seen += Buffer.from(chunk);
  })();
  onTestFinished(() => {
    stop.abort();
    return reading;
  });
  await expect.poll(() => seen).toContain("/fine");
  await one.close();
  (await startAgent("one")).requestLogs.record(reportOf("live", [{ path: "/later" }]));
  await expect.poll(() => seen.match(/fine|later/g)).toEqual(["fine", "later"]);
});
