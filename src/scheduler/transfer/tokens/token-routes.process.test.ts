// Tests deploy tokens through the command line and the deploy port, against a real store without
// a planner or agent. The token belongs to the app `shop`, and the operator has deployed `blog`.

import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, statSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { Status } from "../../../base/status.ts";
import { runCommandLine } from "../../../cli/cli.ts";
import type { CommandRun } from "../../../cli/context/command-run.ts";
import { openDeployServer } from "../../../cli/server/deploy-server.ts";
import { createServer as createTransferServer } from "../../../cli/server/transfer-server.ts";
import { testIo } from "../../../cli/testing/test-io.ts";
import { findTokenClient, tokenClientOf } from "../../../cli/worker/saved-login.ts";
import { Client, PortalError } from "../../../client/index.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { Portal } from "../../../portal.ts";
import { queryAgent } from "../../commands/cluster/query-agent.ts";
import type { LogSource } from "../../commands/monitoring/log-sources.ts";
import { readWorkerLogs } from "../../commands/monitoring/worker-logs.ts";
import { updateIdentity } from "../../commands/tokens/deploy-tokens.ts";
import { callPath, callType, heartbeatMs } from "../../commands/tokens/token-protocol.ts";
import { ClusterWatch } from "../../commands/view/cluster-watch.ts";
import { readArtifact } from "../../shared/artifacts/stored-artifacts.ts";
import { findWorker } from "../../shared/changes/worker-changes.ts";
import { type Artifact, storedName } from "../../shared/model/artifact.ts";
import { keys, prefixes, tokenKeys } from "../../shared/model/keys.ts";
import type { LogRequest, WorkerRecord } from "../../shared/model/records.ts";
import { agentFeatures } from "../../shared/model/worker-spec.ts";
import { ClientStore } from "../../shared/store/client-store.ts";
import { textOf } from "../../shared/store/record.ts";
import { type Change, putJson, type Store } from "../../shared/store/store.ts";

const home = mkdtempSync(join(tmpdir(), "portal-token-"));
const clock = new ManualClock();
const forbidden = { code: "forbidden" };
const cleanups: (() => unknown)[] = [() => rmSync(home, { recursive: true })];
let portal: Portal;
let store: Store;
let remote: Store;
let token: string;
let code: string;

async function run(
  line: string,
  env: Record<string, string> = { PORTAL_TOKEN: token },
  stdin = "",
) {
  const { io, out, err } = testIo({ env, stdin });
  const words = line.split(" ").map((word) => word.replace("~/", `${home}/`));
  return { exitCode: await runCommandLine(words, io), out: out().trim(), err: err() };
}

async function succeed(...words: Parameters<typeof run>) {
  const { exitCode, out, err } = await run(...words);
  expect(exitCode, err).toBe(0);
  return out;
}

const operate = (line: string) => succeed(line, { PORTAL_ENDPOINTS: portal.endpoints.join() });
const recordOf = async (name: string) => (await findWorker(store, name))?.record as WorkerRecord;
const artifactOf = async (name: string) => (await recordOf(name)).spec.artifact as Artifact;
const codeOf = async (name: string) =>
  text(readArtifact(store, storedName(await artifactOf(name))));
const textUnder = async (from: Store, prefix: string) =>
  (await from.read([prefix])).entries.map((entry) => entry.key + textOf(entry)).join();

function writeFiles(name: string, files: Record<string, string | Buffer>): string {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(home, name, path)), { recursive: true });
    writeFileSync(join(home, name, path), content);
  }
  return `~/${name}`;
}

async function signIn(line: string): Promise<Store> {
  const client = await tokenClientOf(line, "the token");
  cleanups.unshift(() => client[Symbol.dispose]());
  return (await client.signIn()).store;
}

async function openServer() {
  const dependencies = { store, clock, log: silentLogger };
  const server = await openDeployServer({ host: "127.0.0.1", port: 0 }, dependencies);
  cleanups.unshift(server.close);
  return server;
}

beforeAll(async () => {
  portal = await Portal.start({ memory: true });
  const client = new Client({ endpoints: portal.endpoints });
  cleanups.push(
    () => client.close(),
    () => portal.close(),
  );
  store = new ClientStore(client);
  await openServer();
  token = await operate("token create shop");
  remote = await signIn(token);
  code = writeFiles("code", { "app.js": "first", ".env": "PASSWORD=hunter2" });
  const flags = `${code} --no-wait --secret-file ${code}/.env`;
  await operate(`worker deploy blog ${flags} --domain blog.test --port 8001 -- node app.js`);
  await succeed(`worker deploy shop ${flags} --domain shop.test --keep data -- node app.js`);
});
afterAll(async () => {
  for (const cleanup of cleanups) await cleanup();
});

test("a token changes its app, and the history names the token", async () => {
  expect((await recordOf("shop")).spec.isolated).toBe(true);
  expect(await succeed(`worker deploy shop ${code} --no-wait`)).toContain("unchanged");
  await succeed("worker set shop --build make --release migrate --check /health");
  for (const verb of [
    "scale shop 2",
    "rollback shop",
    "stop shop",
    "start shop",
    "restart shop",
    "show shop",
    "why shop",
  ])
    await succeed(`worker ${verb}`);
  expect((await recordOf("shop")).hasSharedCode).toBe(true);
  expect(await succeed("worker history shop")).toMatch(/token [0-9a-f]{12}/);
  writeFiles("code", {
    "../job.yaml": "{ name: shop.job, run: { shell: x }, artifact: { path: code } }",
  });
  await succeed("worker apply ~/job.yaml");
  expect(await succeed("worker apply ~/job.yaml --dry-run")).toContain("unchanged");
  await succeed("worker delete shop.job");
  expect(await textUnder(store, prefixes.events)).toContain("shop.job was deleted, by token");
});

test("a token's rollback keeps the secrets, and its next deploy regains the settings", async () => {
  const deploy = (version: string, flags: string) =>
    succeed(`worker deploy shop.api ${writeFiles("api", { version })} --no-wait ${flags}`);
  await deploy("1", "--secret KEY=secrets/shop/leaked -- x");
  const first = await artifactOf("shop.api");
  await deploy("2", "--release migrate");
  await succeed("worker set shop.api --secret KEY=secrets/shop/fresh");
  await succeed("worker rollback shop.api");
  const secrets = { KEY: "secrets/shop/fresh" };
  expect((await recordOf("shop.api")).spec).toMatchObject({ artifact: first, secrets });
  await deploy("3", "A=1");
  expect((await recordOf("shop.api")).spec).toMatchObject({ releaseCommand: "migrate", secrets });
  await succeed("worker delete shop.api");
});

test.each([
  ["worker create shopping -- true", "may not read"],
  ["worker stop blog", "may not read"],
  ["worker logs blog", "may not read"],
  ["worker prune", "may not run"],
  ["worker webhook", "may not"],
  ["agents rebalance", "may not run"],
  ["worker why blog", "may not read"],
  ["token create blog", "may not run"],
  ["worker set shop user=root", "`user`"],
  ["worker set shop dataOf=blog", "`dataOf`"],
  ["worker set shop secrets.A=secrets/blog/A", "`secrets`"],
  [`worker set shop configuration.A=${tokenKeys.identity}`, "`configuration`"],
  ["worker set shop artifact.url=http://code.invalid/a.tgz", "`artifact`"],
  ["worker set shop artifact.app=blog", "`artifact`"],
  ["worker set shop --unset artifact.app", "`artifact`"],
  ["worker set shop priority=1", "`priority`"],
  ["worker set shop dependsOn=[blog]", "`dependsOn`"],
  ["worker set shop placement.apartFrom=[blog]", "`placement`"],
  ["worker set shop --publish grpc", "`publish`"],
  ["worker set shop --port 443", "`expose`"],
  ["worker set shop --port 2379", "`expose`"],
  ["worker set shop --port 8001", "belongs to another app"],
  ["worker set shop --domain http://blog.test", "belongs to another app"],
  ["worker set shop --check http://other.invalid/", "`checks`"],
  [`worker set shop --check http://localhost:\${PORT}@other.invalid/`, "`checks`"],
  ["worker deploy shop.a ~/code --no-wait -e PORT=8001 --check /health -- true", "`checks`"],
  ["worker create shop.a --cwd / -- true", "`directory`"],
])("a token may not run `%s`", async (line, message) => {
  expect((await run(line)).err).toContain(message);
});

test("reads, watches and requests to agents show nothing of another app", async () => {
  expect(await textUnder(remote, prefixes.all)).not.toMatch(/blog|tokens\//);
  const { signal } = new AbortController();
  for await (const [change] of remote.watch(prefixes.all, 1, signal)) {
    expect(change?.entry.key).toContain("shop");
    break;
  }
  const { sha256 } = await artifactOf("blog");
  const hidden = [
    "s",
    "secrets/shop",
    "secrets/blog/",
    tokenKeys.identity,
    keys.worker("blog"),
    keys.artifact(sha256),
    keys.manifest(sha256),
    prefixes.chunkIndex,
    prefixes.logChunks,
  ];
  for (const key of hidden) {
    await expect(remote.read([key])).rejects.toMatchObject(forbidden);
    await expect(remote.readKeys([key])).rejects.toMatchObject(forbidden);
    await expect(remote.commit([{ missing: key }], [])).rejects.toMatchObject(forbidden);
    await expect(remote.commit([], [{ delete: key }])).rejects.toMatchObject(forbidden);
  }
  const request = { worker: "blog", slot: "0", lines: 1, follow: false };
  const query = {
    agent: "a",
    kind: "logRequest",
    request,
    subject: "",
    timeoutMs: 1,
    signal,
  } as const;
  await expect(queryAgent<LogRequest>(remote, query).next()).rejects.toMatchObject(forbidden);
});

test("a specification cannot bypass the rules in another record", async () => {
  const before = await recordOf("shop");
  const record = { ...before, generation: before.generation + 1, changedBy: "anna" };
  const worker = (fields: object, base = record) =>
    putJson(keys.worker("shop"), { ...base, spec: { ...base.spec, ...fields } });
  const forged = {
    spec: { ...record.spec, dataOf: "blog" },
    generation: 1,
    at: 1,
    by: "anna",
    reason: "",
    worker: "shop",
    slot: "0",
  };
  const order = keys.order("a", "shop", "0");
  const refused: Change[][] = [
    [worker({ isolated: false })],
    [worker({ name: "blog" })],
    [worker({ ipc: true }, before)],
    [putJson(keys.revision("shop", 1), forged)],
    [worker({}), putJson(keys.revision("shop", 1), forged)],
    [putJson(order, forged)],
    [putJson(keys.endpoint("a", "shop", "0"), {})],
    [{ delete: keys.claim("shop", "0") }],
    [{ delete: keys.data("shop") }],
    [{ delete: keys.agent("a") }],
  ];
  for (const changes of refused)
    await expect(remote.commit([], changes)).rejects.toMatchObject(forbidden);
  await expect(remote.commit([], [worker({ directory: "../blog" })])).rejects.toThrow("directory");

  await store.commit([], [putJson(order, { ...forged, by: undefined, spec: record.spec })]);
  const revision = putJson(keys.revision("shop", record.generation), forged);
  const { committed } = await remote.commit([], [worker({}), revision, putJson(order, forged)]);
  expect(committed).toBe(true);
  expect(await textUnder(remote, prefixes.all)).not.toMatch(/blog|"anna"/);
});

test("a token keeps what an operator has set, until the operator removes it", async () => {
  await operate(`worker deploy shop.api ${code} --no-wait secrets.A=shared/key -- true`);
  await succeed("worker scale shop.api 2");
  expect((await recordOf("shop.api")).generation).toBe(1);
  await succeed(`worker deploy shop.api ${code} --no-wait`);
  await succeed("worker rollback shop.api 1");
  await operate("worker set shop.api --unset secrets.A");
  expect((await run("worker rollback shop.api 1")).err).toContain("`secrets`");
  // The planner could roll back to the old revision if its generation were used again.
  const reused = putJson(keys.worker("shop.api"), {
    ...(await recordOf("shop.api")),
    generation: 1,
  });
  await remote.commit([], [{ delete: keys.worker("shop.api") }]);
  expect((await remote.commit([], [reused])).committed).toBe(false);
});

test("an operator's own command never gets the variables that a token has set", async () => {
  await succeed(`worker deploy shop.bare ${code} --no-wait -- true`);
  await succeed("worker set shop.bare --unset artifact");
  const { err } = await run(`worker exec --endpoints ${portal.endpoints} shop.bare -- true`);
  expect(err).toContain("no agent is registered to run the command");
});

test("a token gets a console only in its own app, and an unknown token gets none", async () => {
  await expect(remote.connectConsole?.("blog")).rejects.toMatchObject(forbidden);
  await expect(remote.connectConsole?.("shop.none")).rejects.toThrow("shop.none");
  using unknown = await tokenClientOf(await operate("token create shop"), "the token");
  const { store: revoked, by } = await unknown.signIn();
  await operate(`token revoke ${by.replace("token ", "")}`);
  await expect(revoked.connectConsole?.("shop")).rejects.toThrow("was revoked");
});

test("a Transfer of an earlier release is named as the reason for a missing console", async () => {
  const identity = await updateIdentity(store, async (current) => current as never);
  const old = createTransferServer({ cert: identity.certificate, key: identity.key });
  old.addContentTypeParser(callType, (_request, _body, done) => done(null));
  old.post(callPath, async () => '{"result":{"app":"shop"}}\n');
  const { host } = new URL(await old.listen({ host: "127.0.0.1", port: 0 }));
  cleanups.push(() => old.close());
  const env = { PORTAL_TOKEN: token.replace(/@[^/]+/, `@${host}`) };
  expect((await run("run --app shop -- true", env)).err).toContain("is too old");
});

test("`create` does not send the laptop's working directory", async () => {
  await succeed("worker create shop.plain -- true");
  expect((await recordOf("shop.plain")).spec.directory).toBeUndefined();
});

test("a record that a newer Portal may have written is not presented as garbage", async () => {
  const record = await recordOf("shop");
  const key = keys.worker("shop.newer");
  await store.commit([], [putJson(key, { ...record, spec: { ...record.spec, newField: 1 } })]);
  const { err } = await run("worker stop shop.newer");
  await store.commit([], [{ delete: key }]);
  expect(err).toContain("upgrade this program");
});

test("a token runs a schedule, but only with a time that can name a slot", async () => {
  await succeed(`worker deploy shop.tick ${code} --no-wait --schedule @yearly -- true`);
  await succeed("worker run shop.tick");
  const far = putJson(keys.schedule("shop.tick"), { generation: 1, decidedUntil: 1, runs: [1e15] });
  await expect(remote.commit([], [far])).rejects.toMatchObject(forbidden);
});

test("the limits of an app hold for scaling and concurrent writes, but not for an operator", async () => {
  const env = { PORTAL_TOKEN: await operate("token create big") };
  const big = await signIn(env.PORTAL_TOKEN);
  await succeed("worker create big -- true", env);
  const { err } = await run("worker scale big 1001", env);
  expect(err).toMatch(/1001 instances, but the limit .* is 1000.*lower `count`/s);
  const record = await recordOf("big");
  const put = (spec: object, more = {}) => {
    const next = { ...record, spec: { ...record.spec, ...spec }, ...more };
    return big.commit([], [putJson(keys.worker(next.spec.name), next)]);
  };
  const writes = ["big.a", "big.b", "big.c", "big.d"].map((name) => put({ name, count: 600 }));
  const results = await Promise.allSettled(writes);
  expect(results.filter(({ status }) => status === "fulfilled")).toHaveLength(1);
  await expect(put({}, { restores: Array(52).fill(1) })).rejects.toMatchObject(forbidden);
  await store.commit([], [putJson(keys.worker("big"), { ...record, generation: 50 })]);
  await put({}, { generation: 51 });
  expect(await textUnder(store, keys.revision("big", 1))).toBe("");
  await succeed("worker restart big", env);
  await operate("worker scale big 2000");
  await succeed("worker scale big 1999", env);
});

test("a token's worker needs an isolating agent, and `why` takes other apps into account", async () => {
  const agent = { name: "plain", identity: "", host: "", version: "", platform: "", labels: {} };
  const numbers =
    "startedAt reportedAt cpus memoryBytes cpuUsed memoryUsedBytes diskBytes diskUsedBytes";
  const facts = Object.fromEntries(numbers.split(" ").map((name) => [name, 1]));
  const features = [...agentFeatures, "sharedChunks"];
  await store.commit(
    [],
    [putJson(keys.agent("plain"), { ...agent, ...facts, features, load: [0, 0, 0] })],
  );
  await succeed(`worker deploy shop.once ${code} --no-wait --job -- true`);
  expect(await succeed("worker why shop.once")).toMatch(/cannot be placed.*isolat/);
  await operate("worker set shop.once dependsOn=[blog]");
  expect(await succeed("worker why shop.once")).toBe(await operate("worker why shop.once"));
});

test("a token of all apps still keeps them apart, also when they claim a domain at once", async () => {
  const env = { PORTAL_TOKEN: await operate("token create --all-apps") };
  const deploy = (app: string) =>
    run(`worker deploy ${app} ${code} --no-wait --domain one.test -- true`, env);
  const results = await Promise.all(["a", "b", "c"].map(deploy));
  expect(results.map(({ exitCode }) => exitCode).sort()).toEqual([0, 1, 1]);
  expect((await run("worker set shop dataOf=blog", env)).err).toContain("`dataOf`");
  const all = await signIn(env.PORTAL_TOKEN);
  await expect(all.readKeys([tokenKeys.identity])).rejects.toMatchObject(forbidden);
});

test("an app's chunks are sent once, and pruned when no worker needs them", async () => {
  const count = async () => (await store.read([`${prefixes.chunkIndex}shop/`])).entries.length;
  await operate("worker prune");
  const before = await count();
  const large = writeFiles("large", { blob: randomBytes(1_500_000), "z.js": "one" });
  await succeed(`worker deploy shop.large ${large} --no-wait -- true`);
  const { revision } = await store.readKeys([keys.uploadFence]);
  writeFiles("large", { "z.js": "second version" });
  await succeed(`worker deploy shop.large ${large} --no-wait`);
  const { entries } = await store.read([prefixes.chunkIndex]);
  expect(entries.filter(({ modRevision }) => modRevision > revision).length).toBeLessThan(4);
  await operate("worker prune");
  expect(await codeOf("shop.large")).toContain("second version");
  await succeed("worker delete shop.large");
  await operate("worker prune");
  expect(await count()).toBe(before);
});

test("ignored secret files are left out, but not build output or public settings", async () => {
  const checkout = writeFiles("checkout", {
    ".gitignore": ".env\n*.pem\ndist/\n",
    ".env": "hunter2",
    "tls/key.pem": "hunter2",
    ".env.production": "public",
    "dist/secrets/index.js": "compiled",
  });
  execFileSync("git", ["init", "-q", join(home, "checkout")]);
  const { err } = await run(`worker deploy shop.git ${checkout} --no-wait -- true`);
  expect(err).toMatch(/Left out.*\.env.*key\.pem/);
  expect(await codeOf("shop.git")).toMatch(/public.*compiled/s);
  expect(await codeOf("shop.git")).not.toContain("hunter2");
});

test("a login is saved privately, and endpoints take precedence over it", async () => {
  const env = { HOME: home };
  const path = join(home, ".config/portal/token");
  expect((await run(`login ${token.slice(0, -1)}`, env)).err).toContain("not a deploy token");
  expect(await succeed("login", env, `\ufeff${token}\r\n`)).toContain("for shop");
  if (process.platform !== "win32") expect(statSync(path).mode & 0o777).toBe(0o600);
  expect(await succeed("worker list", env)).not.toContain("blog");
  const PORTAL_ENDPOINTS = portal.endpoints.join();
  expect(await succeed("worker list", { ...env, PORTAL_ENDPOINTS })).toContain("blog");
  expect(await succeed(`worker list --endpoints ${PORTAL_ENDPOINTS}`)).toContain("blog");
  await succeed("logout", env);
  expect(() => statSync(path)).toThrow();
});

test("a token may keep the quotes of cmd.exe or an environment file", async () => {
  for (const quote of `"'`)
    await succeed("worker list", { PORTAL_TOKEN: `${quote}${token}${quote}\r\n` });
});

test.each([
  [{ PORTAL_TOKEN: "" }, {}],
  [{ PORTAL_TOKEN: "truncated" }, {}],
  [{}, { user: "root" }],
  [{}, { caFile: "ca.pem" }],
])("the saved login does not replace the settings %j %j", async (variables, globals) => {
  const env = { HOME: join(home, "other"), ...variables };
  await succeed(`login ${token}`, env);
  const command = { globals, cli: { io: { env }, note: () => {} } };
  expect(await findTokenClient(command as unknown as CommandRun)).toBeUndefined();
});

test("following several logs fails when Transfer is gone", async () => {
  const server = await openServer();
  const lost = await signIn(token.replace(/@.*\//, `@${new URL(server.url).host}/`));
  await server.close();
  const sources = ["0", "1"].map(
    (slot) => ({ worker: "shop", slot, agent: "a", tail: { at: 1 } }) as LogSource,
  );
  const options = { follow: true, lines: 1, signal: AbortSignal.timeout(20_000) };
  await expect(text(readWorkerLogs(lost, sources, options))).rejects.toThrow("Cannot reach");
});

test("a Transfer that accepts connections but hangs is reported as a timeout", async () => {
  const deadline = new AbortController();
  using timeout = vi.spyOn(AbortSignal, "timeout");
  timeout.mockReturnValue(deadline.signal);
  const server = createServer((socket) => socket.on("data", () => deadline.abort()));
  cleanups.unshift(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  await expect(signIn(token.replace(/:\d+\//, `:${port}/`))).rejects.toThrow(
    "no response for 10 s",
  );
});

test("an error of the store is attributed to the server", async () => {
  using read = vi.spyOn(store, "readKeys");
  read.mockRejectedValue(new PortalError(Status.UNAVAILABLE, "cannot connect to 127.0.0.1:2379"));
  expect((await run("worker list")).err).toMatch(/Transfer cannot use its store.*on the server/s);
});

test("every Transfer has the pinned certificate, and another certificate is refused", async () => {
  await signIn(token.replace(/@.*\//, `@${new URL((await openServer()).url).host}/`));
  await expect(signIn(token.slice(0, -43) + "A".repeat(43))).rejects.toThrow(
    "different certificate",
  );
});

test("only a hash is stored, and revoking a token also ends its streams", async () => {
  const created = JSON.parse(await operate("token create shop -w json"));
  expect(await textUnder(store, "s")).not.toContain(new URL(created.token).username);
  expect(await operate("token list")).toContain(created.id);
  const revoked = await signIn(created.token);
  const watch = revoked
    .watch(keys.revision("shop", 1), 1, new AbortController().signal)
    [Symbol.asyncIterator]();
  await watch.next();
  await using waiting = new ClusterWatch(revoked, systemClock, new AbortController().signal);
  await waiting.load();
  await operate(`token revoke ${created.id}`);
  await expect(revoked.read([prefixes.workers])).rejects.toThrow("revoked");
  await clock.advance(heartbeatMs);
  await expect(watch.next()).rejects.toThrow("revoked");
  await expect
    .poll(async () => {
      await clock.advance(heartbeatMs);
      return waiting.next().catch(String);
    })
    .toContain("revoked");
});
