import { beforeAll, describe, onTestFinished, test } from "vitest";
import { disastersTogether, portal, replaceMembers, startMixedCluster } from "./mixed-steps.mjs";

test("injected faults lose no acknowledged write and leave equal hashes", async () => {
  const cluster = await startMixedCluster([portal, "etcd", "etcd"]);
  onTestFinished(() => cluster.stop());
  await disastersTogether(cluster);
});

describe("a cluster under write load, one member at a time and through learners,", () => {
  let cluster;
  beforeAll(async () => {
    cluster = await startMixedCluster(["etcd", "etcd", "etcd"]);
    return () => cluster.stop();
  });

  test("replaces etcd with Portal", () => replaceMembers(cluster, portal));

  test("replaces Portal with etcd", () => replaceMembers(cluster, "etcd"));
});
