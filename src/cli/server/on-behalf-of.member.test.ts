// Checks the names that Transfer gives to its store calls, by recording them at the client's transport.

import { subscribe, unsubscribe } from "node:diagnostics_channel";
import type { FastifyInstance } from "fastify";
import { expect, onTestFinished, test } from "vitest";
import { patienceMs } from "../../base/testing/patience.ts";
import { recordingLogger } from "../../base/testing/recording-logger.ts";
import { Client } from "../../client/client.ts";
import { transportOver } from "../../client/connection/grpc-transport.ts";
import { tarOf } from "../../io/archive/testing/archives.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { Portal } from "../../portal.ts";
import { Channel } from "../../rpc/grpc/client/channel.ts";
import type { Metadata } from "../../rpc/grpc/metadata.ts";
import { createToken, revokeToken } from "../../scheduler/commands/tokens/deploy-tokens.ts";
import { ClientStore } from "../../scheduler/shared/store/client-store.ts";
import { onBehalfOfMetadata } from "../../wire/audit-record.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";
import { openDeployServer } from "./deploy-server.ts";
import { openTransferServer } from "./transfer-server.ts";

const spec = { name: "web", run: { shell: "x" } };
/** The routes that reject an empty body before they call the store. */
const bodies: Record<string, object> = {
  "POST /manage/create": spec,
  "PUT /manage/workers/:name": { ...spec, count: 2 },
  "POST /manage/workers/:name/scale": { count: 3 },
  "POST /manage/workers/:name/signal": { signal: "HUP" },
  "POST /manage/apply": { workers: [spec] },
  "POST /manage/workers/:name/deploy": { artifact: { sha256: "0".repeat(64) } },
  "POST /manage/artifacts": tarOf([{ path: "app.js" }]),
  "PUT /manage/webhook": { url: "https://alerts.invalid/" },
  "POST /api/access": { action: "add-role", role: "team" },
  "POST /api/access/preview": { action: "delete-role", role: "team" },
  "POST /api/compact": { revision: 1 },
  "DELETE /api/alarms": { memberId: "1", alarm: "NOSPACE" },
  "POST /api/import/compare": { pairs: [{ key: "YQ==", value: "" }] },
  "POST /api/import/secrets": { keys: [] },
  "POST /api/import/write": { writes: [{ key: "YQ==", value: "", expected: 0 }] },
  "DELETE /api/leases": { id: "1" },
  "PUT /api/key": { key: "k", expected: 0, text: "" },
  "DELETE /api/key": { prefix: "k" },
  "POST /api/restore": { key: "k", revision: 2 },
  "POST /api/copy": { from: "a", to: "b" },
};

test("every route that can change something names its user in all store calls", async () => {
  const { routes, send, signIn, takeNames } = await start();
  const cookie = await signIn("Zoë");
  const changing = routes.filter((route) => !/^(GET|HEAD) | \/api\/session$/.test(route));
  expect(changing).toEqual(expect.arrayContaining(Object.keys(bodies)));
  for (const route of changing) {
    await send("POST /manage/apply", { cookie });
    takeNames();
    const reply = await (await send(route, { cookie })).text();
    expect.soft(takeNames(), `${route}: ${reply}`).toEqual(["dashboard user Zoë at 127.0.0.1"]);
  }
});

test("a request cannot choose its name or address", async () => {
  const { client, send, signIn, takeNames } = await start();
  await send("POST /api/session", {}, { name: "root", password: "wrong" });
  await send("POST /manage/apply", basic("root:wrong"));
  expect(takeNames()).toEqual(["dashboard at 127.0.0.1", "REST at 127.0.0.1"]);
  const claim = `portal-user=${Buffer.from("root").toString("base64url")}`;
  const cookie = `${await signIn("Zoë")}; ${claim}`;
  takeNames();
  const claims = { [onBehalfOfMetadata.name]: "root", "x-forwarded-for": "10.0.0.1" };
  await send("POST /manage/apply", { cookie, ...claims });
  expect(takeNames()).toEqual(["dashboard user Zoë at 127.0.0.1"]);
  await client.auth.disable();
  takeNames();
  await send("PUT /api/key", { cookie: `portal-session=any; ${claim}` });
  await send("POST /manage/apply", basic("root:any"));
  expect(takeNames()).toEqual(["dashboard at 127.0.0.1", "REST at 127.0.0.1"]);
});

test("concurrent requests keep their names, and shared work has none", async () => {
  const { client, calls, send } = await start();
  const create = (user: string, name: string) =>
    send("POST /manage/create", basic(`${user}:secret`), { ...spec, name });
  await Promise.all(
    [1, 2, 3].flatMap((n) => [
      create("root", `first${n}`),
      create("Zoë", `second${n}`),
      client.put("own", ""),
    ]),
  );
  const namesOf = (text: string) => [
    ...new Set(calls.filter((it) => it.text.includes(text)).map((it) => it.name)),
  ];
  expect(namesOf("workers/first")).toEqual(["REST user root at 127.0.0.1"]);
  expect(namesOf("workers/second")).toEqual(["REST user Zoë at 127.0.0.1"]);
  expect(namesOf('"own"')).toEqual([""]);
  const { body } = await send("GET /manage/watch", basic("root:secret"));
  await expect.poll(() => namesOf("watch.watch")).toEqual([""]);
  await body?.cancel();
});

test("the deploy port names the token, and logs refusals at a limited rate", async () => {
  const { client, calls } = await start();
  const [store, clock, { logger, lines }] = [
    new ClientStore(client),
    new ManualClock(),
    recordingLogger(),
  ];
  const server = await openDeployServer(
    { host: "127.0.0.1", port: 0 },
    { store, clock, log: logger },
  );
  onTestFinished(server.close);
  const { id, token } = await createToken({ store, by: "root", now: Date.now }, "shop");
  const run = (line: string) =>
    runCommandLine(line.split(" "), testIo({ env: { PORTAL_TOKEN: token } }).io);
  calls.length = 0;
  expect(await run("worker create shop --no-wait -- node app.js")).toBe(0);
  // Transfer looks the token up on its own behalf. Another login would also be unnamed.
  const served = calls.filter(({ text }) => !text.includes(`tokens/${id}`));
  expect(new Set(served.map(({ name }) => name))).toEqual(
    new Set([`deploy token ${id} at 127.0.0.1`]),
  );
  expect(served.map(({ text }) => text).join()).toContain("scheduler/events/");

  const address = expect.stringMatching(/^127\.0\.0\.1:\d+$/);
  await run("worker create blog --no-wait -- node app.js");
  expect(lines(`refused a call with token ${id} from 127.0.0.1`)[0]).toMatchObject({ address });
  await revokeToken(store, id);
  for (let count = 0; count < 12; count++) await run("worker list");
  const reason = "The deploy token is unknown or was revoked";
  expect(lines("refused a call with a token")).toMatchObject(Array(10).fill({ address, reason }));
  expect(JSON.stringify([lines(""), calls])).not.toContain(token.slice(9, 52));
});

async function start() {
  const portal = await Portal.start({ memory: true, flags: { "bcrypt-cost": "4" } });
  onTestFinished(() => portal.close());
  for (const name of ["root", "Zoë"]) {
    await portal.client.auth.userAdd(name, { password: "secret" });
    await portal.client.auth.userGrantRole(name, "root");
  }
  await portal.client.auth.enable();
  const { client, calls } = recordingClient(portal.endpoints);
  onTestFinished(() => client.close());
  const routes: string[] = [];
  const listRoutes = (message: unknown) =>
    (message as { fastify: FastifyInstance }).fastify.addHook("onRoute", ({ method, url }) => {
      routes.push(`${method} ${url}`);
    });
  subscribe("fastify.initialization", listRoutes);
  const options = { host: "127.0.0.1", port: 0, hosts: [], hasDashboard: true };
  const server = await openTransferServer(options, { client, log: recordingLogger().logger });
  unsubscribe("fastify.initialization", listRoutes);
  onTestFinished(server.close);
  const send = (route: string, headers: object, body = bodies[route] ?? {}) => {
    const [method = "", path] = route.replace(":name", "web").replace(":slot", "0").split(" ");
    const isArchive = Buffer.isBuffer(body);
    return fetch(server.url + path, {
      method,
      headers: { "content-type": `application/${isArchive ? "x-tar" : "json"}`, ...headers },
      ...(method !== "GET" && { body: isArchive ? new Uint8Array(body) : JSON.stringify(body) }),
    });
  };
  const signIn = async (name: string) => {
    const { headers } = await send("POST /api/session", {}, { name, password: "secret" });
    return headers.getSetCookie()[0]?.split(";")[0];
  };
  const takeNames = () => [...new Set(calls.splice(0).map(({ name }) => name))];
  return { client, calls, routes, send, signIn, takeNames };
}

function recordingClient(endpoints: readonly string[]) {
  const calls: { name: string; text: string }[] = [];
  const transport = transportOver(new Channel(endpoints.map((url) => new URL(url).host)));
  for (const [service, stubs] of Object.entries(transport)) {
    for (const [method, stub] of Object.entries<(...all: unknown[]) => unknown>(stubs)) {
      stubs[method] = (...all: { metadata?: Metadata }[]) => {
        const sent = Object.values(onBehalfOfMetadata).flatMap(
          (it) => all.at(-1)?.metadata?.get(it) ?? [],
        );
        const request = JSON.stringify(all.slice(0, -1), (_, value) => {
          if (value?.type === "Buffer" || value instanceof Uint8Array)
            return Buffer.from(value).toString();
          return typeof value === "bigint" ? String(value) : value;
        });
        const name = decodeURIComponent(sent.join(" at ")).replace(/:\d+$/, "");
        calls.push({ name, text: `${service}.${method} ${request}` });
        return stub(...all);
      };
    }
  }
  const auth = { name: "root", password: "secret" };
  return { calls, client: new Client({ endpoints, auth, timeoutMs: patienceMs }, { transport }) };
}

function basic(credentials: string) {
  return { authorization: `Basic ${Buffer.from(credentials).toString("base64")}` };
}
