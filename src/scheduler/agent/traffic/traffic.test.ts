import { expect, test, vi } from "vitest";
import { Status } from "../../../base/status.ts";
import { PortalError } from "../../../client/index.ts";
import { decodeEndpoint } from "../../../client/naming/endpoint-record.ts";
import { decodeRecord } from "../../../micro/registry/record-json.ts";
import { EtcdErrors } from "../../../wire/errors.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import type { WorkerSpecInput } from "../../shared/model/worker-spec.ts";
import type { MemoryClient } from "../../shared/store/testing/memory-client.ts";
import { AgentWorld, type RunningAgent } from "../testing/agent-world.ts";
import { advertisedHost } from "./traffic.ts";

const web = { name: "web", run: { command: ["web"] }, expose: { port: 80 } };
const published: WorkerSpecInput = { ...web, publish: { to: ["grpc", "registry", "traefik"] } };
const endpoint = keys.endpoint("one", "web", "0");

async function serving(spec: WorkerSpecInput, world = new AgentWorld()) {
  const running = await world.start();
  world.order(spec);
  await world.clock.until(() => world.json(endpoint)?.state === "ready");
  const values = (prefix: string) => world.store.read([prefix]).entries.map(({ value }) => value);
  const listed = () => ["web/", "/micro/registry/web/", "traefik/"].flatMap(values);
  /** Writes the listener record of another agent. */
  const report = (revision: number, busy: string[]) => {
    const value = JSON.stringify({ machine: "two", addresses: [], revision, busy });
    world.store.commit([], [{ put: keys.listener("web", "two"), value }]);
  };
  const { pid } = world.processes.living[0] ?? {};
  const isAlive = () => world.processes.living[0]?.pid === pid;
  return { world, running, listed, report, isAlive };
}

test.each([{ stop: true }, { restarts: 1 }, { generation: 2 }])(
  "after the order changes to %j, the process runs until every agent has left it",
  async (change) => {
    const { world, running, report, isAlive } = await serving(web);
    report(0, []);
    world.change("web", "0", change);
    await world.clock.advance(2_000);
    expect(world.json(endpoint)).toMatchObject({ state: "draining" });
    expect(world.json(endpoint)?.waitMs).toBeUndefined();
    expect(world.json(keys.state("one", "web", "0"))).toMatchObject({ phase: "stopping" });
    report(world.store.revision, [endpoint]);
    await world.clock.advance(2_000);
    expect(isAlive()).toBe(true);
    report(world.store.revision, []);
    await world.clock.advance(1_000);
    expect(isAlive()).toBe(false);
    expect(world.json(endpoint)?.state).toBe(change.stop ? undefined : "ready");
    expect(running.lines.filter((line) => line.includes("stopping web/0"))).toHaveLength(1);
  },
);

test.each([
  ["stop", undefined],
  ["run-on", true],
] as const)(
  "the endpoint of a worker with whenCutOff: %s has runsOn: %s",
  async (policy, runsOn) => {
    const { world } = await serving({ ...web, whenCutOff: policy });
    expect(world.json(endpoint)?.runsOn).toBe(runsOn);
  },
);

test("repairs its listener record after a delayed write has deleted it", async () => {
  const { world } = await serving(web);
  const key = keys.listener("web", "one");
  await world.clock.advance(500);
  world.store.commit([], [{ delete: key }]);
  await world.clock.advance(11_000);
  expect(world.json(key)).toMatchObject({ addresses: [{ address: "127.0.0.1:80" }] });
});

test("a drain ends after stop.drainMs, with a warning", async () => {
  const { world, running, report, isAlive } = await serving({ ...web, stop: { drainMs: 3_000 } });
  report(0, []);
  world.change("web", "0", { stop: true });
  await world.clock.advance(2_900);
  expect(isAlive()).toBe(true);
  await world.clock.advance(500);
  expect(isAlive()).toBe(false);
  expect(running.lines.join()).toContain("agent two may still have connections");
});

test("a drain does not delay the stop of an agent that is cut off", async () => {
  const { world, running, report, isAlive } = await serving({ ...web, stop: { drainMs: 600_000 } });
  report(0, []);
  world.change("web", "0", { stop: true });
  await world.clock.advance(1_000);
  running.client.cut();
  await world.clock.until(() => running.agent.safeForMs === 0);
  await world.clock.advance(500);
  expect(isAlive()).toBe(false);
});

test("lists a ready instance for other programs, and withdraws it well before the signal", async () => {
  const { world, listed, isAlive } = await serving(published);
  const [grpc, registry, traefik] = listed() as [Uint8Array, Uint8Array, Uint8Array];
  const address = "one.test:14000";
  expect(decodeEndpoint(grpc)).toMatchObject({ address });
  expect(decodeRecord(registry)).toMatchObject({ name: "web", nodes: [{ address }] });
  expect(Buffer.from(traefik).toString()).toBe(`http://${address}`);
  world.change("web", "0", { stop: true });
  await world.clock.advance(2_500);
  expect([listed(), isAlive()]).toEqual([[], true]);
  await world.clock.advance(3_000);
  expect(world.keysUnder(prefixes.all)).toEqual([keys.agent("one")]);
});

test("a restarted agent leaves the listing untouched, and a dead agent's listing expires", async () => {
  const { world, running, listed } = await serving(published);
  const before = world.store.read([endpoint]).entries;
  running.kill();
  const next = await world.start();
  await world.clock.advance(5_000);
  expect(world.store.read([endpoint]).entries).toEqual(before);
  next.kill();
  await world.clock.advance(25_000);
  expect([listed(), world.keysUnder(prefixes.endpoints)]).toEqual([[], []]);
});

test("without permission for the discovery keys, the endpoint is ready and the state says why", async () => {
  const world = new AgentWorld();
  const { client } = await world.start();
  const commit = client.commit.bind(client);
  const denied = new PortalError(Status.PERMISSION_DENIED, EtcdErrors.permissionDenied.message);
  const spy = vi.spyOn(client, "commit").mockImplementation((conditions, changes) => {
    const isOutside = changes.some((one) => "put" in one && !one.put.startsWith("scheduler"));
    return isOutside ? Promise.reject(denied) : commit(conditions, changes);
  });
  world.order(published);
  await world.clock.advance(2_000);
  const state = keys.state("one", "web", "0");
  expect(world.json(endpoint)).toMatchObject({ state: "ready", keys: [] });
  expect(world.json(state)?.message).toContain("is not published as web/");
  expect(world.json(state)?.isBlocked).toBe(true);
  spy.mockRestore();
  await world.clock.advance(21_000);
  expect(world.json(endpoint)?.keys).toHaveLength(3);
  expect(world.json(state)?.message).toBe("");
  expect(world.json(state)?.isBlocked).toBeUndefined();
});

test.each([
  ["127.0.0.1:2379,unix:///run/portal.sock", "127.0.0.1"],
  ["localhost:2379,https://store.test:2379", "10.0.0.5"],
  ["unknown.test:2379", "127.0.0.1"],
])("an agent with the endpoints %s advertises %s", async (endpoints, expected) => {
  const route = async (host: string) => (host === "store.test" ? "10.0.0.5" : undefined);
  expect(await advertisedHost(endpoints, route)).toBe(expected);
});

const noSpace = new PortalError(Status.RESOURCE_EXHAUSTED, EtcdErrors.noSpace.message);
const lastRoute = ({ routes }: RunningAgent) => routes.flat().at(-1)?.record?.state;
const outages: Record<string, (client: MemoryClient) => void> = {
  full: (client) => vi.spyOn(client, "commit").mockRejectedValue(noSpace),
  hung: (client) => vi.spyOn(client, "commit").mockReturnValue(new Promise(() => {})),
  unreachable: (client) => client.cut(),
};

test.each(Object.keys(outages))("routes follow a restart while the store is %s", async (name) => {
  const { world, running } = await serving(web);
  outages[name]?.(running.client);
  world.processes.killWhere(() => true);
  await world.clock.until(() => lastRoute(running) === "unready");
  await world.clock.until(() => lastRoute(running) === "ready");
  expect(running.agent.safeForMs).toBeGreaterThan(0);
});

test("a route outlasts its record, and unchanged routes are not sent again", async () => {
  const { world, running } = await serving(web);
  await world.clock.advance(1_000);
  const count = running.routes.length;
  await world.clock.advance(30_000);
  expect(running.routes).toHaveLength(count);
  outages.full?.(running.client);
  world.store.commit([], [{ delete: endpoint }]);
  await world.clock.advance(3_000);
  expect(lastRoute(running)).toBe("ready");
});

test("an agent that restarts on a full store keeps its instance, and its first routes have it", async () => {
  const { world, running, isAlive } = await serving(web);
  running.kill();
  world.store.commit([], [{ delete: endpoint }]);
  const next = await world.start();
  outages.full?.(next.client);
  await world.clock.advance(60_000);
  expect(isAlive()).toBe(true);
  expect(next.routes[0]).toMatchObject([{ id: endpoint, record: { state: "ready" } }]);
});

test("an instance that never starts delays the first routes only briefly", async () => {
  const world = new AgentWorld();
  world.order({ ...web, secrets: { KEY: "missing" } });
  const { routes } = await world.start();
  await world.clock.advance(4_000);
  expect(routes).toEqual([]);
  await world.clock.advance(2_000);
  expect(routes).toEqual([[]]);
});

test.each([{ stop: true }, { restarts: 1 }, { generation: 2 }])(
  "after the order of deployed code changes to %j, clients wait if a process will follow",
  async (change) => {
    const world = new AgentWorld();
    const succeed = async () => {};
    const steps = { install: succeed, prepareStart: succeed, noteStopped: succeed };
    const open = () => ({ path: "/release", ...steps, noteStarted: succeed, close() {} });
    world.releases = { open, prune: succeed, close() {} };
    const { report } = await serving({ ...web, artifact: { sha256: "0".repeat(64) } }, world);
    report(0, []);
    world.change("web", "0", change);
    await world.clock.until(() => world.json(endpoint)?.state === "draining");
    expect(world.json(endpoint)?.waitMs).toBe(change.stop ? undefined : 300_000);
    report(world.store.revision, []);
    await world.clock.advance(2_000);
    expect(world.json(endpoint)?.waitMs).toBeUndefined();
  },
);
