// Checks that a real Kubernetes API server with all three endpoints returns no error while one
// member's disk is full.
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { startCluster } from "../../support/cluster.mjs";
import { prepareLoopDisks } from "../../support/loop-disk.mjs";
import { electionFlags } from "../../support/stretch.ts";
import { until } from "../../support/until.mjs";
import { configMaps, installApiServer, startApiServerOn } from "../api-server.mjs";

const roundsPerPhase = 60;
/** This exceeds the space that a member has preallocated or holds in reserve. */
const ballastMegabytes = 160;

test.for(["follower", "leader"])(
  "no request fails while a %s's disk is full",
  async (role, { skip }) => {
    const skipReason = prepareLoopDisks();
    skip(skipReason !== undefined, skipReason);
    installApiServer();
    const kinds = ["portal", "portal", "portal"];
    const cluster = await startCluster({
      kinds,
      args: electionFlags(),
      hasLoopDisks: true,
      hasProxies: false,
    });
    onTestFinished(() => cluster.stop());
    const load = startLoad(await startApiServerOn(cluster.endpoints, onTestFinished));
    await load.expectNoErrors("on healthy disks");

    const full = await cluster[role]();
    await full.disk.fill();
    await load.expectNoErrors("after the disk has filled");

    const { client } = cluster.members.find((member) => member !== full);
    const ballast = { key: Buffer.from("ballast"), value: randomBytes(1_000_000) };
    for (let count = 0; count < ballastMegabytes; count += 1) await client.call("put", ballast);
    await load.expectNoErrors("while the member runs out of its reserves");
    await until("the member stops applying entries", async () => {
      const { header } = await client.call("status");
      await sleep(1_000);
      return (await full.client.call("status")).header.revision < header.revision;
    });
    await load.expectNoErrors("once the member can store nothing more");
  },
);

/** Takes ConfigMaps through their life. The list is served from the cache, and so needs a live watch. */
function startLoad(call) {
  const errors = [];
  let [rounds, isRunning] = [0, true];
  const round = async (name) => {
    const object = { apiVersion: "v1", kind: "ConfigMap", metadata: { name } };
    const created = JSON.parse(await call("POST", configMaps, object));
    const { resourceVersion } = created.metadata;
    expect(await call("GET", `${configMaps}?resourceVersion=${resourceVersion}`)).toContain(name);
    await call("PUT", `${configMaps}/${name}`, { ...created, data: { state: "updated" } });
    expect(await call("GET", `${configMaps}/${name}`)).toContain("updated");
    await call("DELETE", `${configMaps}/${name}`);
  };
  const run = async (worker) => {
    for (; isRunning; rounds += 1) {
      await round(`${worker}-${rounds}`).catch(({ message }) => errors.push(message));
      await sleep(200);
    }
  };
  for (const worker of ["a", "b", "c"]) void run(worker);
  onTestFinished(() => {
    isRunning = false;
  });
  return {
    async expectNoErrors(phase) {
      const goal = rounds + roundsPerPhase;
      await until(`requests ${phase}`, () => rounds >= goal || errors.length > 0);
      expect(errors, phase).toEqual([]);
    },
  };
}
