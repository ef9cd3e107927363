import { expect, test } from "vitest";
import { alertRecordSchema } from "../../shared/model/alerts.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { recordsUnder } from "../../shared/store/record.ts";
import { clusterStateOf, clusterStatePrefixes } from "../state/cluster-state.ts";
import { PlanWorld, type ScriptedOutcome, type TestSpec } from "../testing/plan-world.ts";
import { plan } from "./plan.ts";

const site = { domains: ["shop.example"] };
const web: TestSpec = { name: "web", site, update: { order: "start-first" } };
const listener = { machine: "a", addresses: [], revision: 0, busy: [] };

class SiteWorld extends PlanWorld {
  constructor(spec = web, outcome: ScriptedOutcome = "ready") {
    super();
    this.alertsSince = 0;
    this.agent("a");
    this.put(keys.listener("web", "a"), listener);
    this.worker(spec);
    this.stay(outcome, 20);
  }

  stay(outcome: ScriptedOutcome, seconds: number): void {
    this.outcomes.set("web", outcome);
    this.run(seconds, 1_000);
  }

  report(facts: object): void {
    const key = keys.state("a", "web", "0");
    this.idle.add("a");
    this.put(key, { ...this.json<object>(key), ...facts });
  }

  alerts(kind = "site-down"): string[] {
    const all = recordsUnder(this.store.read([prefixes.alerts]).entries, "", alertRecordSchema);
    return all.filter((alert) => alert.kind === kind).map(({ message }) => message);
  }
}

test.each<[string, (world: SiteWorld) => void]>([
  ["it is restarting", (world) => world.outcomes.set("web", "restarting")],
  ["is frozen", (world) => world.report({ suspicion: "is frozen" })],
  ["not ready", (world) => world.report({ ready: false, message: "not ready" })],
  ["cannot be placed", (world) => world.loseAgent("a")],
  [
    "status 500",
    (world) => world.put(keys.listener("web", "a"), { ...listener, outage: "status 500" }),
  ],
])("reports an outage once, with its cause: %s", (cause, fail) => {
  const world = new SiteWorld();
  fail(world);
  world.settle();
  expect(world.plan().replanAtMs).toBe(world.nowMs + 20_000);
  world.run(1, 20_000);
  expect(world.alerts()).toEqual([expect.stringContaining(cause)]);
  expect(world.events).toContain(world.alerts()[0]);
  expect(world.view("web")?.status).toBe("degraded");
  expect(world.view("web")?.problems[0]).toMatch(/^The site is down: /);
  const successor = clusterStateOf(world.store.read(clusterStatePrefixes).entries, 0);
  expect(plan(successor, { ...world.now, ms: 600_000 }).actions).toEqual([]);
});

test("a site is down once no agent has a valid certificate for it", () => {
  const world = new SiteWorld();
  const report = (agent: string, state: object) => {
    const addresses = [{ address: "https://shop.example", ...state }];
    world.put(keys.listener("web", agent), { ...listener, addresses });
    world.stay("ready", 25);
  };
  report("b", { warning: "there is no certificate yet" });
  report("b", { expiresAt: 2 });
  report("a", { expiresAt: 1, hasExpired: true, warning: "the certificate is valid only until" });
  expect(world.alerts()).toEqual([]);
  report("b", { warning: "there is no certificate yet" });
  expect(world.alerts()).toEqual([expect.stringContaining("valid only until")]);
});

test("a flapping site has one outage, which ends after a minute of service", () => {
  const world = new SiteWorld();
  for (const upSeconds of [3, 3, 3, 3, 3, 40, 40, 61]) {
    world.stay("restarting", 5);
    world.stay("ready", upSeconds);
  }
  expect(world.alerts()).toHaveLength(1);
  expect(world.events.at(-1)).toBe("web is up again");
  expect(world.view("web")).toMatchObject({ status: "running", problems: [] });
  world.stay("restarting", 20);
  expect(world.alerts()).toHaveLength(2);
});

test("occasional restarts raise no alert", () => {
  const world = new SiteWorld();
  for (let round = 0; round < 3; round++) {
    world.stay("restarting", 10);
    world.stay("ready", 15);
  }
  expect(world.alerts()).toEqual([]);
});

test("a frozen instance beside a healthy one is a problem, but not an outage", () => {
  const world = new SiteWorld({ ...web, count: 2 });
  world.report({ suspicion: "is frozen" });
  world.run();
  expect(world.view("web")).toMatchObject({ status: "degraded", problems: ["web/0: is frozen"] });
  expect(world.alerts()).toEqual([]);
});

test.each([{ stopped: true }, { maintenance: "" }])("%j raises no alert", (change) => {
  const world = new SiteWorld();
  world.change("web", (record) => ({ ...record, ...change }));
  world.stay("restarting", 60);
  expect(world.alerts()).toEqual([]);
});

test.each(["start-first", "stop-first"] as const)("slow %s deploys raise no alert", (order) => {
  const spec = { ...web, update: { order } };
  const world = new SiteWorld(spec, "starting");
  world.stay("starting", 60);
  world.stay("ready", 10);
  world.outcomes.set("web/2", "starting");
  world.worker(spec);
  world.run();
  expect(world.alerts()).toEqual([]);
});

test.each<[string, number, (world: SiteWorld) => void]>([
  ["succeeds", 0, (world) => world.outcomes.set("web", "ready")],
  ["crashes", 1, (world) => world.report({ phase: "backoff" })],
  ["is overdue", 1, (world) => world.put(keys.listener("web", "a"), listener)],
])(
  "a slow restart for which requests wait, and which then %s, raises %i alerts",
  (_, count, end) => {
    const world = new SiteWorld();
    world.put(keys.listener("web", "a"), { ...listener, isHolding: true });
    world.stay("starting", 50);
    expect(world.alerts()).toEqual([]);
    end(world);
    world.run(2, 1_000);
    expect(world.alerts()).toHaveLength(count);
  },
);

test("deleting a site removes the record of its outage", () => {
  const world = new SiteWorld();
  world.stay("restarting", 30);
  world.store.commit([], [{ delete: keys.worker("web") }]);
  world.run();
  expect(world.json(keys.outage("web"))).toBeUndefined();
});

test("a site that was given up many times returns within 10 s, without an alert for each time", () => {
  const world = new SiteWorld();
  world.stay("failed", 200);
  world.stay("ready", 10);
  expect(world.view("web")?.ready).toBe(1);
  expect(world.alerts("instance-failed")).toHaveLength(1);
});

test("a site returns although a lost machine has left its dependency short of instances", () => {
  const world = new SiteWorld({ ...web, dependsOn: ["api"] });
  world.agent("b");
  world.worker({ name: "api", count: 2, placement: { apartFrom: ["api"] } });
  world.run();
  world.loseAgent(world.view("web")?.instances[0]?.agent ?? "");
  world.run();
  expect(world.view("web")?.ready).toBe(1);
});
