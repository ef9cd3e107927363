import { afterAll, beforeAll, expect, test } from "vitest";
import { Status } from "../../base/status.ts";
import { PortalError } from "../../client/index.ts";
import { destinationKey } from "../../operations/server-backup/backup-settings.ts";
import { keys, prefixes, serverKeys, tokenKeys } from "../../scheduler/shared/model/keys.ts";
import { isStoreShared, startTestDashboard, type TestDashboard } from "../testing/dashboard.ts";
import { EventStream } from "./event-stream.ts";
import { watchKeys } from "./watch-keys.ts";

let dashboard: TestDashboard;
let root: string;
beforeAll(async () => {
  dashboard = await startTestDashboard();
  root = dashboard.prefix;
});
afterAll(() => dashboard[Symbol.asyncDispose]());

const masked = { bytes: 7, masked: true };
const get = async (url: string) => (await dashboard.request("GET", url)).body;

test("withholds a secret from every view until it is asked for", async () => {
  const key = `${root}db/größe`;
  await dashboard.putAll({ "db/größe": "hunter2", "db/plain": "hunter3" });
  expect(await get(`/api/key?mask=true&key=${key}`)).toMatchObject({
    current: { value: { text: "hunter2" } },
  });
  await dashboard.useAsSecret(key);
  // The key stays a secret when the worker moves on, because a rollback would use it again.
  for (const next of [key, `${root}other`]) {
    await dashboard.useAsSecret(next);
    expect(await get(`/api/key?mask=true&key=${key}`)).toMatchObject({
      current: { value: masked },
    });
  }
  for (const earlier of [false, true]) {
    const history = await get(`/api/history?mask=true&earlier=${earlier}&key=${key}`);
    expect(history).toMatchObject({ entries: [{ value: masked }] });
  }
  const byName = await get(`/api/search?prefix=${key}&text=db`);
  expect(byName).toMatchObject({ matches: [{ key, value: masked }] });
  const byValue = await get(`/api/search?prefix=${key}&text=hunter`);
  expect(byValue).toMatchObject({ matches: [], skippedSecrets: 1 });
  expect(await get(`/api/copy?from=${root}db/&to=${root}x/&isPrefix=true`)).toMatchObject({
    secrets: 1,
  });
  expect(await get(`/api/key?key=${key}`)).toMatchObject({
    current: { value: { text: "hunter2" } },
  });
});

test
  .skipIf(isStoreShared)
  .each([
    tokenKeys.identity,
    serverKeys.credentials,
    destinationKey,
    "secrets/.deleted/shop/PASSWORD.12",
    keys.certificate("authority", "shop.example"),
    `${prefixes.endpoints}one/shop/0`,
  ])("masks %s, in which Portal keeps a key or a password", async (key) => {
  await dashboard.client.put(key, "hunter2");
  expect(await get(`/api/key?mask=true&key=${key}`)).toMatchObject({ current: { value: masked } });
});

test("masks a secret in the feed as soon as a worker uses it", async () => {
  const { revision } = await dashboard.client.put(`${root}feed/first`, "visible");
  const query = `mask=true&hideScheduler=true&from=${revision}`;
  const response = await fetch(`${await dashboard.listen()}/api/watch?${query}`);
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let text = "";
  const readUntil = async (word: string) => {
    while (!text.includes(word)) text += (await reader.read()).value ?? word;
  };
  await readUntil("visible");
  await dashboard.useAsSecret(`${root}feed/key`);
  await dashboard.client.put(`${root}feed/key`, "hunter9");
  await dashboard.client.put(`${root}feed/last`, "");
  await readUntil(`${root}feed/last`);
  await reader.cancel();
  expect(text).toContain(JSON.stringify(masked));
  expect(text).toContain('"hidden":');
  expect(text).not.toMatch(/hunter9|"key":"scheduler\//);
});

test("masks every change while the secrets cannot be looked up", async () => {
  const key = `${root}outage`;
  const { revision: startRevision } = await dashboard.client.put(key, "hunter2");
  const stream = new EventStream();
  const readSecrets = () => Promise.reject(new PortalError(Status.UNAVAILABLE, "no leader"));
  const options = { startRevision, hideScheduler: false, readSecrets };
  const watching = watchKeys(dashboard.client, key, options, stream);
  let text = "";
  stream.body.on("data", (chunk) => {
    text += chunk;
  });
  await expect.poll(() => text).toContain("data:");
  stream.body.destroy();
  await watching;
  expect(text).toContain(JSON.stringify(masked));
});

test.skipIf(isStoreShared)("acts with the user's permissions and reports refusals", async () => {
  await using own = await startTestDashboard();
  const { auth } = own.client;
  for (const key of ["team/plain", "team/api-token", "private/a", "public/a", keys.webhook]) {
    await own.client.put(key, "hunter2");
  }
  await auth.userAdd("root", { password: "root" });
  await auth.userGrantRole("root", "root");
  await auth.userAdd("ann", { password: "ann" });
  await auth.roleAdd("team");
  await auth.roleGrantPermission("team", "readwrite", { prefix: "team/" });
  await auth.roleGrantPermission("team", "read", { prefix: "public/" });
  await auth.roleGrantPermission("team", "read", keys.webhook);
  await auth.userGrantRole("ann", "team");
  await auth.enable();
  const ask = (name: string, url: string, body?: object) =>
    own.request(body ? "POST" : "GET", url, body, {
      authorization: `Basic ${btoa(`${name}:${name}`)}`,
    });

  for (const [url, body] of [
    ["/api/search?text=hunter"],
    ["/api/key/download?key=private/a"],
    ["/api/copy?from=private/a&to=team/a"],
    ["/api/copy", { from: "team/plain", to: "public/b" }],
    ["/api/copy", { from: "public/a", to: "team/a", deleteSource: true }],
  ] as const) {
    expect([url, (await ask("ann", url, body)).status]).toEqual([url, 403]);
  }
  const copy = await ask("ann", "/api/copy", { from: "public/", to: "team/p/", isPrefix: true });
  expect(copy.body).toMatchObject({ count: 1 });
  // Ann may not read the workers, so the names of her keys decide which are masked.
  const token = await ask("ann", "/api/key?mask=true&key=team/api-token");
  expect(token.body).toMatchObject({ current: { value: masked } });
  const plain = await ask("ann", "/api/key?mask=true&key=team/plain");
  expect(plain.body).toMatchObject({ current: { value: { text: "hunter2" } } });
  for (const name of ["root", "ann"]) {
    const webhook = await ask(name, `/api/key?mask=true&key=${keys.webhook}`);
    expect(webhook.body).toMatchObject({ current: { value: masked } });
  }
});
