// The objects that must survive each change of the store.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { apply, eventually, get, kubectl, pauseImage } from "../node/cluster.mjs";

const labels = { app: "shop" };
const listRecords = async () => (await get("configmaps,secrets", "--selector=app=shop")).items;
let records = [];

/**
 * Checks that the objects of all earlier stages are unchanged, including their resource versions.
 * Then adds some, and rolls out a Deployment, which needs the controllers, scheduler and kubelet.
 */
export async function checkWorkload(stage) {
  await eventually(() => kubectl("get", "--raw=/readyz", "--request-timeout=5s"));
  assert.deepEqual(await eventually(listRecords), records);
  // A list may come from the API server's cache, but a single object is read from the store.
  for (const record of records)
    assert.deepEqual(await get(record.kind, record.metadata.name), record);

  const metadata = { name: stage, labels };
  const data = { value: randomBytes(30_000).toString("base64") };
  const added = ["ConfigMap", "Secret"].map((kind) => ({ apiVersion: "v1", kind, metadata, data }));
  await eventually(() => apply(...added, deployment(stage)));
  await kubectl("rollout", "status", "deployment/shop", "--timeout=4m");
  const count = records.length + added.length;
  records = await listRecords();
  assert.equal(records.length, count);
}

function deployment(stage) {
  const template = {
    metadata: { labels },
    spec: {
      containers: [
        { name: stage, image: pauseImage, envFrom: [{ configMapRef: { name: stage } }] },
      ],
    },
  };
  const spec = { selector: { matchLabels: labels }, template };
  return { apiVersion: "apps/v1", kind: "Deployment", metadata: { name: "shop" }, spec };
}
