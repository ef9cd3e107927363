import { once } from "node:events";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { createServer, type Server } from "node:https";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { makeCertificate } from "../../store/peer/testing/certificates.ts";
import { KubernetesApi } from "./kubernetes-api.ts";
import { replacePods } from "./replace-pods.ts";

let server: Server;
let accountDir: string;
let api: KubernetesApi;
let reply: readonly [status: number, body: object];
/** The replies to particular requests, by method and last path segment. */
let routes: Record<string, typeof reply> = {};
let deletions: string[] = [];
let received: { line: string; token: string | undefined; body: string };

beforeAll(async () => {
  const pair = await makeCertificate("api");
  accountDir = await mkdtemp(join(tmpdir(), "portal-account-"));
  for (const [name, data] of Object.entries({ "ca.crt": pair.cert, token: "a", namespace: "shop" }))
    await writeFile(join(accountDir, name), data);
  server = createServer(pair, async (request, response) => {
    const { method, url, headers } = request;
    received = {
      line: `${method} ${url}`,
      token: headers.authorization,
      body: await text(request),
    };
    if (method === "DELETE") deletions.push(JSON.parse(received.body).preconditions.uid);
    const [status, body] = routes[`${method} ${url?.split("/").at(-1)}`] ?? reply;
    response.writeHead(status).end(JSON.stringify(body));
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  const names = { statefulSet: "db", configMap: "db-cluster" };
  api = new KubernetesApi({ host: "127.0.0.1", port, accountDir, ...names, timeoutMs: 120_000 });
});

afterAll(async () => {
  server.close().closeAllConnections();
  await rm(accountDir, { recursive: true });
});

test("reads an omitted count as zero, with the current token", async () => {
  await writeFile(join(accountDir, "token"), "rotated\n");
  reply = [200, { spec: {} }];
  expect(await api.replicas()).toBe(0);
  const line = "GET /apis/apps/v1/namespaces/shop/statefulsets/db/scale";
  expect(received).toEqual({ line, token: "Bearer rotated", body: "" });
});

test("writes the record on the condition that it is unchanged", async () => {
  const data = { clusterId: "ffffffffffffffff", forming: "true", recoverFrom: "db-2\n" };
  reply = [200, { metadata: { resourceVersion: "7" }, data }];
  const record = await api.readRecord();
  expect(record).toEqual({
    clusterId: 2n ** 64n - 1n,
    isForming: true,
    recoverFrom: "db-2",
    version: "7",
  });
  await api.writeRecord({ ...record, recoverFrom: undefined });
  expect(received.line).toBe("PATCH /api/v1/namespaces/shop/configmaps/db-cluster");
  expect(JSON.parse(received.body)).toEqual({
    metadata: { resourceVersion: "7" },
    data: { clusterId: data.clusterId, forming: "true", recoverFrom: null },
  });
});

test("finds a claim's volume, and does not take a refusal for a missing claim", async () => {
  const hasVolume = (...answer: typeof reply) => {
    reply = answer;
    return api.hasVolume("data-db-1");
  };
  expect(await hasVolume(200, { spec: { volumeName: "disk" } })).toBe(true);
  expect(received.line).toBe("GET /api/v1/namespaces/shop/persistentvolumeclaims/data-db-1");
  expect(await hasVolume(200, { spec: {} })).toBe(false);
  expect(await hasVolume(404, { message: "not found" })).toBe(false);
  await expect(hasVolume(403, { message: "forbidden" })).rejects.toThrow("status 403");
});

test.each([
  ["a missing ConfigMap", 404, { message: "not found" }, "status 404: not found"],
  ["a refusal", 403, { message: "forbidden" }, "Cannot read configmaps/db-cluster"],
  ["a malformed id", 200, { data: { clusterId: "none" } }, "is not a hexadecimal id"],
])("does not take %s for an empty record", async (_, status, body, message) => {
  reply = [status, body];
  await expect(api.readRecord()).rejects.toThrow(message);
});

describe("replacePods", () => {
  const pod = (uid: string, revision: string, ready?: string): typeof reply => {
    const metadata = { uid, labels: { "controller-revision-hash": revision } };
    const status = ready ? { conditions: [{ type: "Ready", status: ready }] } : {};
    return [200, { metadata, status }];
  };
  const statefulSet = (observedGeneration: number): typeof reply => [
    200,
    { metadata: { generation: 2 }, status: { observedGeneration, updateRevision: "new" } },
  ];

  /** Resolves to the uids of the pods whose deletion was requested. */
  async function replace(data: object, overrides: typeof routes = {}): Promise<string[]> {
    reply = [404, {}];
    deletions = [];
    routes = {
      "GET db": statefulSet(2),
      "GET db-cluster": [200, { metadata: {}, data }],
      "GET db-0": pod("serving", "old", "True"),
      "GET db-1": pod("crashing", "old", "False"),
      "GET db-3": pod("unscheduled", "old"),
      "GET db-4": pod("updated", "new", "False"),
      "DELETE db-1": [409, { message: "the controller has replaced it" }],
      "DELETE db-3": [200, {}],
      ...overrides,
    };
    try {
      for await (const name of replacePods(api)) expect(received.line).toContain(`/pods/${name}`);
      return deletions;
    } finally {
      routes = {};
    }
  }

  test("deletes the outdated pods that are not ready, until the cluster has formed", async () => {
    expect(await replace({})).toEqual(["crashing", "unscheduled"]);
    expect(await replace({ clusterId: "7", forming: "true" })).toEqual(["crashing", "unscheduled"]);
    expect(await replace({ clusterId: "7" })).toEqual([]);
  });

  test("deletes nothing without the record or the current revision", async () => {
    await expect(replace({}, { "GET db-cluster": [404, {}] })).rejects.toThrow("status 404");
    expect(deletions).toEqual([]);
    await expect(replace({}, { "GET db": statefulSet(1) })).rejects.toThrow("not processed");
    expect(deletions).toEqual([]);
  });

  test("reports a refused deletion", async () => {
    await expect(replace({}, { "DELETE db-1": [403, {}] })).rejects.toThrow("status 403");
  });
});
