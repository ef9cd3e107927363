// Tests Transfer's permissions, change stream and logs against a real member.

import fastify, { type FastifyInstance } from "fastify";
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { Portal } from "../../../portal.ts";
import type { WatchEvents } from "../../commands/api/monitoring-api.ts";
import { logRequestSchema } from "../../shared/model/agent-requests.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { ClientStore } from "../../shared/store/client-store.ts";
import { recordOf } from "../../shared/store/record.ts";
import type { Store } from "../../shared/store/store.ts";
import { transferRoutes } from "./routes.ts";

let portal: Portal;
let store: Store;
let server: FastifyInstance;
let url: string;
const abort = new AbortController();

beforeAll(async () => {
  portal = await Portal.start({ memory: true });
  const { client } = portal;
  store = new ClientStore(client);
  server = fastify({ forceCloseConnections: true });
  await server.register(transferRoutes, { store: new ClientStore(client.as("")), client });
  url = await server.listen({ host: "127.0.0.1", port: 0 });
});
afterEach(() => store.commit([], [{ delete: keys.worker("demo") }]));
afterAll(async () => {
  abort.abort();
  await server.close();
  await portal.close();
});

async function create(name: string, headers: Record<string, string> = {}): Promise<number> {
  const body = JSON.stringify({ name, run: { command: ["true"] } });
  const json = { "content-type": "application/json", ...headers };
  return (await fetch(`${url}/manage/create`, { method: "POST", body, headers: json })).status;
}

async function putAgent(name: string): Promise<void> {
  const numbers = ["startedAt", "reportedAt", "cpus", "memoryBytes", "cpuUsed", "memoryUsedBytes"];
  const zeros = Object.fromEntries(
    [...numbers, "diskBytes", "diskUsedBytes"].map((key) => [key, 0]),
  );
  const words = { name, identity: "i", host: "h", version: "1", platform: "p" };
  const value = JSON.stringify({ ...words, ...zeros, labels: {}, load: [0, 0, 0] });
  await store.commit([], [{ put: keys.agent(name), value }]);
}

type Message = { [Name in keyof WatchEvents]: [Name, WatchEvents[Name]] }[keyof WatchEvents];

async function* watch(): AsyncGenerator<Message> {
  const reply = await fetch(`${url}/manage/watch`, { signal: abort.signal });
  expect(reply.headers.get("content-type")).toContain("text/event-stream");
  let text = "";
  for await (const chunk of reply.body as unknown as AsyncIterable<Uint8Array>) {
    text += Buffer.from(chunk).toString();
    const messages = text.split("\n\n");
    text = messages.pop() ?? "";
    for (const message of messages) {
      const match = /^event: (.*)\ndata: (.*)$/.exec(message);
      if (match) yield [match[1], JSON.parse(match[2] ?? "")] as Message;
    }
  }
}

async function nextAbout(kind: Message[0], messages: AsyncGenerator<Message>) {
  for (;;) {
    const { value } = await messages.next();
    if (value[0] === kind) return value[1];
  }
}

test("a watcher receives a snapshot and then the changes", async () => {
  await create("demo");
  const messages = watch();
  const [kind, snapshot] = (await messages.next()).value as Message;
  expect(kind).toBe("snapshot");
  expect(snapshot).toMatchObject({ workers: [{ name: "demo", wanted: 1 }], agents: [] });
  await fetch(`${url}/manage/workers/demo/stop`, { method: "POST" });
  expect(await nextAbout("worker", messages)).toMatchObject({ status: "stopped" });
  await fetch(`${url}/manage/workers/demo`, { method: "DELETE" });
  expect(await nextAbout("worker-gone", messages)).toEqual({ name: "demo" });
  await messages.return(undefined);
});

test("requests a log through the store and deletes each chunk after reading it", async () => {
  await create("demo");
  await putAgent("a1");
  const value = JSON.stringify({ agent: "a1" });
  await store.commit([], [{ put: keys.claim("demo", "0"), value }]);
  const { revision } = await store.read([prefixes.agents]);
  const reply = fetch(`${url}/manage/workers/demo/logs?lines=5`);
  for await (const [event] of store.watch(prefixes.logRequests, revision, abort.signal)) {
    const request = event && recordOf(logRequestSchema, event.entry);
    expect(request).toMatchObject({ worker: "demo", slot: "0", lines: 5, follow: false });
    const id = event?.entry.key.split("/").at(-1) ?? "";
    const lease = BigInt(`0x${request?.lease}`);
    for (const [number, text] of ["one\ntw", "o\n", ""].entries()) {
      await store.commit([], [{ put: keys.logChunk(id, number), value: text, lease }]);
    }
    break;
  }
  expect(await (await reply).text()).toBe("one\ntwo\n");
  await expect.poll(async () => (await store.read([prefixes.logChunks])).entries).toEqual([]);
  await store.commit([], [{ delete: keys.claim("demo", "0") }, { delete: keys.agent("a1") }]);
});

test("enforces the permissions of each request's user", async () => {
  const { auth } = portal.client;
  await auth.userAdd("root", { password: "r" });
  await auth.userGrantRole("root", "root");
  await auth.userAdd("anna", { password: "a" });
  await auth.userAdd("eve", { password: "e" });
  await auth.roleAdd("operator");
  await auth.roleGrantPermission("operator", "readwrite", { prefix: "scheduler" });
  await auth.userGrantRole("anna", "operator");
  await auth.enable();
  const basic = (text: string) => ({
    authorization: `Basic ${Buffer.from(text).toString("base64")}`,
  });
  try {
    expect(await create("mine")).toBe(401);
    expect(await create("mine", basic("eve:e"))).toBe(403);
    expect(await create("mine", basic("anna:wrong"))).toBe(401);
    expect(await create("mine", basic("anna:a"))).toBe(201);
    const reply = await fetch(`${url}/manage/workers/mine`, { headers: basic("anna:a") });
    expect(await reply.json()).toMatchObject({ changedBy: "anna" });
    expect((await fetch(`${url}/manage/watch`)).status).toBe(401);
  } finally {
    await portal.client.as(await auth.authenticate("root", "r")).auth.disable();
  }
});
