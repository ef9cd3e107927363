import { expect, test } from "vitest";
import { systemClock } from "../../../io/time/clock.ts";
import { keys } from "../../shared/model/keys.ts";
import { agentFeatures } from "../../shared/model/worker-spec.ts";
import { putJson } from "../../shared/store/store.ts";
import { MemoryStore } from "../../shared/store/testing/memory-store.ts";
import { placeConsole } from "./place-console.ts";

/** Generation 3 of `web` is being deployed, and generation 1 is the last that succeeded. */
async function open(settings: object = {}, stopped = false) {
  const store = new MemoryStore(systemClock).client();
  const put = (key: string, record: object) => store.commit([], [putJson(key, record)]);
  const addAgent = (name: string, features = [...agentFeatures, "console"]) =>
    put(keys.agent(name), {
      ...{ name, features, identity: name, host: "", version: "0.3.0", platform: "linux" },
      ...{ labels: {}, startedAt: 0, reportedAt: 0, cpus: 1, memoryBytes: 1, cpuUsed: 0 },
      ...{ memoryUsedBytes: 0, diskBytes: 1, diskUsedBytes: 0, load: [0, 0, 0] },
    });
  const addInstance = async (agent: string, slot: string, generation: number, ready: boolean) => {
    const state = { worker: "web", slot, generation, phase: "running", ready };
    await put(keys.claim("web", slot), { agent });
    await put(keys.state(agent, "web", slot), state);
  };
  const artifact = { sha256: "a".repeat(64) };
  const spec = { name: "web", run: { shell: "web" }, artifact, ...settings };
  await put(keys.worker("web"), { spec, stopped, generation: 3, changedAt: 0, changedBy: "" });
  const deployment = { generation: 3, state: "rolling", startedAt: 0, progressAt: 0 };
  await put(keys.deployment("web"), { ...deployment, goodGeneration: 1 });
  await addAgent("a");
  const place = (isolated = false) => placeConsole(store, "web", isolated);
  return { store, addAgent, addInstance, place };
}

test("a console joins the instances that serve, and not those of the deploy", async () => {
  const { addAgent, addInstance, place } = await open();
  await addAgent("b");
  await addInstance("a", "0", 3, false);
  expect(await place()).toMatchObject({ generation: 1 });
  await addInstance("b", "1", 2, true);
  await addInstance("a", "0", 3, true);
  expect(await place()).toEqual({ agent: "b", generation: 2 });
});

test.each([
  ["a stopped service", {}, true],
  ["a job", { kind: "job" }, false],
  ["a worker without deployed code", { artifact: undefined }, false],
])("%s uses its newest generation", async (_, settings, stopped) => {
  expect(await (await open(settings, stopped)).place()).toMatchObject({ generation: 3 });
});

test("an app that has only schedules uses its last successful generation", async () => {
  const { place } = await open({ kind: "job", schedule: { cron: "0 3 * * *" }, processes: {} });
  expect(await place()).toMatchObject({ generation: 1 });
});

test("an app that has only secrets so far is refused", async () => {
  const { place } = await open({ artifact: undefined, processes: {} }, true);
  await expect(place()).rejects.toThrow("web has no code");
});

test("an agent of an earlier release is avoided, or else named", async () => {
  const { addAgent, addInstance, place } = await open();
  await addAgent("a", [...agentFeatures]);
  await addInstance("a", "0", 3, true);
  await expect(place()).rejects.toThrow('agent "a" runs Portal 0.3.0');
  await addAgent("b");
  expect(await place()).toMatchObject({ agent: "b" });
});

test("an isolated worker's dump does not join an earlier generation that is not isolated", async () => {
  const { addInstance, place } = await open({ isolated: true });
  await addInstance("a", "0", 1, true);
  await expect(place()).rejects.toThrow("--isolate-apps");
});

test("a token's console needs an agent that isolates apps", async () => {
  const { addInstance, place } = await open();
  await addInstance("a", "0", 3, true);
  await expect(place(true)).rejects.toThrow("--isolate-apps");
});

test("a console that precedes the first instance pins the kept data", async () => {
  const { store, addAgent, place } = await open({ keep: ["data"], count: 0 });
  await addAgent("b");
  const { agent } = await place();
  const [pin] = (await store.readKeys([keys.data("web")])).entries;
  expect(JSON.parse(String(Buffer.from(pin?.value ?? [])))).toMatchObject({ agent });
});
