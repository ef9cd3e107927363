// Tests what a deploy token may read and write, through the command line and the deploy port.

import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, expect, test } from "vitest";
import { tokenClientOf } from "../../../cli/worker/saved-login.ts";
import { queryAgent } from "../../commands/cluster/query-agent.ts";
import { readArtifact } from "../../shared/artifacts/stored-artifacts.ts";
import { findWorker } from "../../shared/changes/find-worker.ts";
import type { LogRequest } from "../../shared/model/agent-requests.ts";
import { type Artifact, storedName } from "../../shared/model/artifact.ts";
import { keys, prefixes, tokenKeys } from "../../shared/model/keys.ts";
import type { WorkerRecord } from "../../shared/model/records.ts";
import { agentFeatures } from "../../shared/model/worker-spec.ts";
import { type Change, putJson, type Store } from "../../shared/store/store.ts";
import { TokenWorld, textUnder } from "../testing/token-world.ts";

const world = new TokenWorld();
const { run, succeed, operate, writeFiles, signIn } = world;
let store: Store;
let remote: Store;
let code: string;

beforeAll(async () => {
  await world.open();
  ({ store, remote, code } = world);
});
afterAll(() => world.close());

const forbidden = { code: "forbidden" };
const recordOf = async (name: string) => (await findWorker(store, name))?.record as WorkerRecord;
const artifactOf = async (name: string) => (await recordOf(name)).spec.artifact as Artifact;
const codeOf = async (name: string) =>
  text(readArtifact(store, storedName(await artifactOf(name))));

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
  const { err } = await run(`worker exec --endpoints ${world.portal.endpoints} shop.bare -- true`);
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
  execFileSync("git", ["init", "-q", join(world.home, "checkout")]);
  const { err } = await run(`worker deploy shop.git ${checkout} --no-wait -- true`);
  expect(err).toMatch(/Left out.*\.env.*key\.pem/);
  expect(await codeOf("shop.git")).toMatch(/public.*compiled/s);
  expect(await codeOf("shop.git")).not.toContain("hunter2");
});
