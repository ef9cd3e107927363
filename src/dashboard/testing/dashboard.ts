// Starts a dashboard for tests. Its store is an in-process member, or the cluster in
// PORTAL_TEST_ENDPOINTS, which lets the same tests run against etcd. Tests share an external
// cluster, so each uses its own key prefix.

import { randomBytes } from "node:crypto";
import Fastify, { type InjectOptions } from "fastify";
import { patienceMs } from "../../base/testing/patience.ts";
import { Client, op } from "../../client/index.ts";
import { Portal, type PortalOptions } from "../../portal.ts";
import { ClientStore } from "../../scheduler/shared/store/client-store.ts";
import { transferRoutes } from "../../scheduler/transfer/rest/routes.ts";
import { httpGetText } from "../../store/proxy/fetch-metrics.ts";
import { dashboardPlugin } from "../server/plugin.ts";

/**
 * Whether other tests use the same store, in which case no test may enable authentication.
 * PORTAL_TEST_ALONE declares that the external cluster belongs to a single test file.
 */
export const isStoreShared =
  process.env.PORTAL_TEST_ENDPOINTS !== undefined && process.env.PORTAL_TEST_ALONE === undefined;

export interface TestDashboard extends AsyncDisposable {
  readonly client: Client;
  /** A key prefix that is unique to this dashboard. It ends in "/". */
  readonly prefix: string;
  /** Injects a request without using the network, and resolves to the response. */
  request(
    method: "HEAD" | "GET" | "PUT" | "POST" | "DELETE",
    url: string,
    body?: object,
    headers?: Record<string, string>,
  ): Promise<{ status: number; body: unknown; headers: Record<string, unknown> }>;
  /** Writes many keys quickly. The names are relative to `prefix`. */
  putAll(entries: Readonly<Record<string, string | Uint8Array>>): Promise<void>;
  /** Makes `key` the secret of a worker, which is deleted when the dashboard is disposed. */
  useAsSecret(key: string): Promise<void>;
  /** Starts listening on a free loopback port and resolves to the URL. */
  listen(): Promise<string>;
}

/** The member keeps its data in memory unless `dataDir` is given. Snapshots need a directory. */
export async function startTestDashboard(
  flags: PortalOptions["flags"] = {},
  dataDir?: string,
): Promise<TestDashboard> {
  const endpoints = process.env.PORTAL_TEST_ENDPOINTS?.split(",");
  const storage = dataDir ? { dataDir } : { memory: true };
  const options = { ...storage, flags: { "bcrypt-cost": "4", ...flags } };
  const portal = endpoints ? undefined : await Portal.start(options);
  const client = new Client({
    endpoints: endpoints ?? portal?.endpoints ?? [],
    timeoutMs: patienceMs,
  });
  const server = Fastify({ forceCloseConnections: true });
  await server.register(transferRoutes, { client, store: new ClientStore(client.as("")) });
  const fetchText = (url: string, timeoutMs: number) => httpGetText(url, {}, timeoutMs);
  await server.register(dashboardPlugin, { client, fetchText });
  const prefix = `test-${randomBytes(6).toString("hex")}/`;
  const name = `secrets-${prefix.slice(5, -1)}`;
  const workerUrl = `/manage/workers/${name}`;
  let hasWorker = false;
  const dashboard: TestDashboard = {
    client,
    prefix,
    async putAll(entries) {
      const puts = Object.entries(entries).map(([name, value]) => op.put(prefix + name, value));
      for (let index = 0; index < puts.length; index += 100) {
        await client
          .txn()
          .do(...puts.slice(index, index + 100))
          .commit();
      }
    },
    async useAsSecret(key) {
      const spec = { name, run: { command: ["true"] }, secrets: { PASSWORD: key } };
      const { status, body } = await (hasWorker
        ? dashboard.request("PUT", workerUrl, spec)
        : dashboard.request("POST", "/manage/create", spec));
      if (status >= 300) throw new Error(`Cannot store the worker: ${JSON.stringify(body)}`);
      hasWorker = true;
    },
    async request(method, url, body, headers = {}) {
      const options: InjectOptions = { method, url, headers: { host: "127.0.0.1", ...headers } };
      const reply = await server.inject({ ...options, ...(body && { payload: body }) });
      const isJson =
        reply.body !== "" && String(reply.headers["content-type"]).startsWith("application/json");
      return {
        status: reply.statusCode,
        body: isJson ? reply.json() : reply.body,
        headers: reply.headers,
      };
    },
    listen: () => server.listen({ host: "127.0.0.1", port: 0 }),
    async [Symbol.asyncDispose]() {
      if (hasWorker) await dashboard.request("DELETE", workerUrl);
      await server.close();
      await client.close();
      await portal?.close();
    },
  };
  return dashboard;
}
