import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import { Client } from "../../client/client.ts";
import { systemClock } from "../../io/time/clock.ts";
import { Portal } from "../../portal.ts";
import { serverKeys, tokenKeys } from "../../scheduler/shared/model/keys.ts";
import { ClientStore } from "../../scheduler/shared/store/client-store.ts";
import { putJson, type Store } from "../../scheduler/shared/store/store.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";
import { tokenClientOf } from "../worker/saved-login.ts";
import { openDeployServer } from "./deploy-server.ts";

let portal: Portal;
let client: Client;
let store: Store;
let home: string;
let aheadMs: number;

beforeEach(async () => {
  portal = await Portal.start({ memory: true });
  client = new Client({ endpoints: portal.endpoints });
  store = new ClientStore(client);
  home = await mkdtemp(join(tmpdir(), "portal-tokens-"));
  aheadMs = 0;
});

afterEach(async () => {
  await client.close();
  await portal.close();
  await rm(home, { recursive: true });
});

/** Starts a Transfer and records its server. While `isCutOff`, its reads of the store hang. */
async function addServer(name: string) {
  const state = { isCutOff: false };
  const own = new ClientStore(client);
  own.readKeys = (keys) => (state.isCutOff ? new Promise(() => {}) : store.readKeys(keys));
  const clock = { ...systemClock, wallNow: () => Date.now() + aheadMs };
  const server = await openDeployServer(
    { host: "127.0.0.1", port: 0 },
    { store: own, clock, log: silentLogger },
  );
  onTestFinished(() => server.close());
  const address = new URL(server.url).host;
  const record = { id: name, name, address: "127.0.0.1", publicAddress: address };
  await store.commit([], [putJson(serverKeys.records + name, record)]);
  return Object.assign(state, { address, close: server.close });
}

async function run(
  line: string,
  env: Record<string, string> = { PORTAL_ENDPOINTS: portal.endpoints.join() },
) {
  const { io, out, err } = testIo({ env });
  const exitCode = await runCommandLine(line.split(" "), io);
  if (exitCode !== 0) throw new Error(err());
  return out().trim();
}

test("a token passes over a server that hangs, and moves on when its server dies", async () => {
  const [one, two, three] = [
    await addServer("one"),
    await addServer("two"),
    await addServer("three"),
  ];
  using remote = await tokenClientOf(await run("token create shop"), "the token");
  one.isCutOff = true;
  three.isCutOff = true;
  const author = await remote.signIn();
  expect(remote.address).toBe(two.address);
  three.isCutOff = false;
  await two.close();
  await expect(author.store.readKeys([])).rejects.toMatchObject({ code: "unavailable" });
  await author.store.readKeys([]);
  expect(remote.address).toBe(three.address);
});

test("a token of one server learns of those that join later", async () => {
  const one = await addServer("one");
  await run(`login ${await run("token create shop")}`, { HOME: home });
  await addServer("two");
  await run("worker list", { HOME: home });
  await one.close();
  await expect(run("worker list", { HOME: home })).resolves.toBeDefined();
});

test("a token expires, and Transfer 0.3.0 would not find its hash", async () => {
  await addServer("one");
  const env = { PORTAL_TOKEN: await run("token create shop --expires 2d") };
  aheadMs = 47 * 3_600_000;
  await run("worker list", env);
  aheadMs = 49 * 3_600_000;
  await expect(run("worker list", env)).rejects.toThrow("The deploy token expired at");
  const { kvs } = await client.getAll({ prefix: tokenKeys.records });
  expect(JSON.parse(kvs[0]?.text ?? "").sha256).not.toMatch(/^[\da-f]+$/);
  for (const text of ["0s", "-1h", "30", "soon", "99999d"])
    await expect(run(`token create shop --expires=${text}`)).rejects.toThrow("is not a duration");
});

test("only a current join token gets the credentials, and it can do nothing else", async () => {
  await addServer("one");
  await client.put(serverKeys.credentials, "secret");
  using joining = await tokenClientOf(await run("token create --join"), "the token");
  using deploying = await tokenClientOf(await run("token create --all-apps"), "the token");
  expect((await joining.join()).credentials).toBe("secret");
  await expect(joining.signIn()).rejects.toThrow("was created for adding a server");
  await expect(deploying.join()).rejects.toThrow("was created for deploys");
  const { store: remote } = await deploying.signIn();
  await expect(remote.readKeys([serverKeys.credentials])).rejects.toMatchObject({
    code: "forbidden",
  });
  aheadMs = 3_700_000;
  await expect(joining.join()).rejects.toThrow("The join token expired at");
});
