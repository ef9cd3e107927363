// Damages the files of real members, and checks what clients and operators see during the repair.

import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, onTestFinished, test } from "vitest";
import { freePorts } from "../../../test/support/free-ports.mjs";
import { flipBit } from "../../../tools/cluster/flip-bit.mjs";
import { markHandled } from "../../base/async/mark-handled.ts";
import { createLogger } from "../../base/log/logger.ts";
import { runCommandLine } from "../../cli/cli.ts";
import { testIo } from "../../cli/testing/test-io.ts";
import { Client } from "../../client/client.ts";
import { ClusterMonitor } from "../../dashboard/server/cluster-monitor.ts";
import { buildServerConfig } from "../config/server-config.ts";
import type { MemberReplica } from "../member/replica/member-replica.ts";
import { httpGetText } from "../proxy/fetch-metrics.ts";
import { DatabaseDamagedError } from "../storage/errors.ts";
import { plainGet, RawPeer } from "./native/testing/raw-peer.ts";
import { type RunningServer, startServer } from "./start-server.ts";
import { AuthFixture, addUser, type Flags } from "./testing/auth-fixture.ts";

class TestMember {
  readonly dataDir = mkdtempSync(join(tmpdir(), "portal-repair-"));
  readonly replicas: WeakRef<Pick<MemberReplica, "fail">>[] = [];
  readonly errors: string[] = [];
  readonly url: string;
  readonly client: Client;
  /** Keeps a new replica from serving until it resolves. */
  hold: Promise<void> | undefined;
  server: Promise<RunningServer> | undefined;
  readonly #flags: Flags;
  #abort = new AbortController();

  constructor(url: string, flags: Flags) {
    this.url = url;
    this.client = new Client({ endpoints: [url], timeoutMs: 60_000 });
    this.#flags = {
      ...flags,
      "data-dir": this.dataDir,
      "listen-client-urls": url,
      "advertise-client-urls": url,
    };
    onTestFinished(async () => {
      await this.client.close();
      await this.stop();
      rmSync(this.dataDir, { recursive: true });
    });
  }

  start(): Promise<RunningServer> {
    const { config } = buildServerConfig("portal", new Map(Object.entries(this.#flags)) as never);
    const member = { ...config.member, drainTimeoutMs: 50 };
    const onOpened = async (replica: object) => {
      this.replicas.push(new WeakRef(replica as MemberReplica));
      await this.hold;
    };
    const peerExtension = { path: "/unused", answer: () => Promise.reject(), onOpened };
    this.#abort = new AbortController();
    const options = { signal: this.#abort.signal, peerExtension };
    const write = (line: string) => void this.errors.push(line);
    const log = createLogger({ level: "error", format: "json", write, now: () => 0 });
    this.server = markHandled(startServer({ ...config, member }, log, options));
    return this.server;
  }

  async stop(): Promise<void> {
    this.#abort.abort();
    await (await this.server?.catch(() => undefined))?.close();
    this.server = undefined;
  }

  async damage(): Promise<void> {
    await this.client.maintenance.defragment();
    flipBit(this.dataDir);
  }

  /** Returns the path of one of the files. */
  truncateTables(): string {
    const folder = join(this.dataDir, "member/tables/1");
    const paths = readdirSync(folder).map((name) => join(folder, name));
    for (const path of paths) truncateSync(path, 1);
    return paths[0] as string;
  }

  async repairs(): Promise<number> {
    return JSON.parse((await this.http("/metrics/repair")).slice(4)).repaired.database;
  }

  async http(path: string, body?: string): Promise<string> {
    const reply = await fetch(this.url + path, body ? { method: "POST", body } : {});
    return `${reply.status} ${await reply.text()}`;
  }

  whenReady(): Promise<void> {
    return expect.poll(() => this.http("/readyz")).toBe("200 ok\n");
  }
}

async function startPair(flags: Flags = {}): Promise<[TestMember, TestMember]> {
  const urls = (await freePorts(4)).map((port) => `http://127.0.0.1:${port}`);
  const create = (at: number) =>
    new TestMember(urls[2 + at] as string, {
      name: `m${at}`,
      "listen-peer-urls": urls[at] as string,
      "initial-advertise-peer-urls": urls[at] as string,
      "initial-cluster": `m0=${urls[0]},m1=${urls[1]}`,
      "listen-native-urls": "127.0.0.1:0",
      "heartbeat-interval": "20",
      "election-timeout": "200",
      // A sync on a busy disk can outlast this election timeout.
      "unsafe-no-fsync": "true",
      ...flags,
    });
  const pair: [TestMember, TestMember] = [create(0), create(1)];
  await Promise.all(pair.map((member) => member.start()));
  await expect.poll(() => pair[0].client.put("a", "1")).toBeDefined();
  return pair;
}

async function portal(endpoint: string, command: string): Promise<string> {
  const { io, out, err } = testIo();
  const code = await runCommandLine([...command.split(" "), `--endpoints=${endpoint}`], io);
  return `${code} ${out()}${err()}`;
}

test.each(["0", "1"])(
  "a member whose database cannot be opened serves only its status (%s I/O threads)",
  async (threads) => {
    const [member, donor] = await startPair({ "io-threads": threads });
    const server = (await member.server) as RunningServer;
    const nativeUrl = server.nativeUrls[0] as string;
    const native = await RawPeer.connect(nativeUrl);
    await member.client.put("e/1", "leader");
    const observer = await fetch(`${member.url}/v3/election/observe`, {
      method: "POST",
      body: '{"name":"ZQ=="}',
    });
    await member.client.maintenance.defragment();
    await donor.stop();
    const finding = new DatabaseDamagedError(member.truncateTables(), 0, "the file is truncated");
    member.replicas[0]?.deref()?.fail(finding);
    await native.closed();
    await observer.text().catch(() => {});
    expect(await server.failedChecks()).toEqual([
      expect.stringContaining("the database is damaged"),
    ]);
    const late = await RawPeer.connect(nativeUrl);
    onTestFinished(() => late.destroy());
    late.send(plainGet("a"));
    expect(String((await late.take(1))[0]?.payload)).toContain("repairing");
    const expectOnlyStatus = async () => {
      await expect.poll(() => member.http("/metrics")).toContain("portal_repair_blocked 1");
      expect(await member.http("/metrics")).toContain('portal_damaged{kind="database"} 1');
      for (const path of ["/livez", "/health?serializable=true"])
        expect(await member.http(path)).toMatch(/^200/);
      for (const path of ["/readyz", "/health"])
        expect(await member.http(path)).toMatch(/^503 .*the database is damaged/);
      expect(await member.http("/v3/kv/range", '{"key":"YQ==","serializable":true}')).toMatch(
        /^503 .*repairing/,
      );
    };
    await expectOnlyStatus();
    // The first stop closes a running server, and the second one aborts a start.
    for (let round = 0; round < 2; round++) {
      await member.stop();
      void member.start();
      await expectOnlyStatus();
    }
    await expect
      .poll(() => portal(member.url, "cluster health --command-timeout=100ms"))
      .toMatch(
        /^1 FAILED +damage +m0: .*tables.*m0 at .*Error: unhealthy cluster\nHint: the first/s,
      );
    const fetchText = (url: string, timeoutMs: number) => httpGetText(url, {}, timeoutMs);
    const monitor = new ClusterMonitor({ client: member.client, fetchText });
    await expect.poll(() => monitor.explainOutage()).toContain("the database is damaged");
    await Promise.all([donor.start(), member.server]);
    expect((await member.client.get("a"))?.text).toBe("1");
  },
);

test("a watch and a keep-alive move to the other member", async () => {
  const [member, other] = await startPair();
  await using client = new Client({ endpoints: [member.url, other.url] });
  const { revision } = (await member.client.maintenance.status()).header;
  const events = client.watch("a", { startRevision: revision })[Symbol.asyncIterator]();
  await events.next();
  // The lease must outlast the election that follows the damage, also on a busy machine.
  await client.leases.grant({ ttlMs: 9000 });
  member.hold = new Promise(() => {});
  await member.damage();
  await member.client.maintenance.scrub();
  await expect.poll(() => member.repairs()).toBe(1);
  await expect.poll(() => other.client.put("a", "2")).toBeDefined();
  expect((await events.next()).done).toBe(false);
  await expect
    .poll(() => other.http("/metrics"))
    .toMatch(/^grpc_server_msg_sent_total.*LeaseKeepAlive.* [1-9]/m);
});

test("a client reads a damaged key from the other member, and two damaged members heal", async () => {
  const pair = await startPair();
  const keys = Array.from({ length: 40 }, (_, at) => `key${at}`);
  for (const key of keys) await pair[0].client.put(key, `<${key}>`.repeat(1000));
  for (const [at, member] of pair.entries()) {
    await member.stop();
    const folder = join(member.dataDir, "member/tables/1");
    for (const path of readdirSync(folder).map((name) => join(folder, name))) {
      const text = readFileSync(path, "latin1").replace(`<key${10 + 20 * at}>`, "<key??>");
      writeFileSync(path, text, "latin1");
    }
  }
  await Promise.all(pair.map((member) => member.start()));
  await using client = new Client({ endpoints: pair.map(({ url }) => url), timeoutMs: 60_000 });
  for (const key of keys) expect((await client.get(key))?.text).toBe(`<${key}>`.repeat(1000));
  for (const member of pair) await expect.poll(() => member.repairs()).toBe(1);
  for (const member of pair) await member.whenReady();
  expect(await portal(pair[0].url, "endpoint scrub --cluster")).toMatch(/^0 /);
});

test("each repair releases its replica, and the health check counts them", async () => {
  const [member, other] = await startPair();
  for (let round = 0; round < 3; round++) {
    await member.damage();
    expect((await member.client.maintenance.scrub()).findings).toHaveLength(1);
    await expect.poll(() => member.repairs()).toBe(round + 1);
    await member.whenReady();
  }
  expect(await portal(other.url, "endpoint scrub --cluster")).toMatch(
    /^0 (\S+ is sound: .*\n){2}$/,
  );
  await expect
    .poll(() => portal(other.url, "cluster health"))
    .toMatch(/^0 .*m0: 3 repairs .*last pass: .*m0 \w+ ago/s);
  expect(member.errors.join()).not.toContain("a handler failed");
  setFlagsFromString("--expose-gc");
  const collect: () => void = runInNewContext("gc");
  const retained = () => {
    collect();
    return member.replicas.map((replica) => replica.deref() !== undefined);
  };
  await expect.poll(retained).toEqual([false, false, false, true]);
});

test("a start that is looking for the peers of a lost log can be aborted", async () => {
  const [member, other] = await startPair();
  await Promise.all([member.stop(), other.stop()]);
  rmSync(join(member.dataDir, "member/wal"), { recursive: true });
  const started = member.start();
  await member.stop();
  await expect(started).rejects.toThrow("aborted");
});

test("a member with repair turned off reports the scrub's finding and fails", async () => {
  const [member] = await startPair({ "auto-repair": "false" });
  await member.damage();
  expect((await member.client.maintenance.scrub()).findings).toHaveLength(1);
  await expect((await member.server)?.failure).rejects.toThrow("is damaged");
});

test("a scrub needs the root role, and the report is readable over TLS on a port for gRPC only", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "portal-repair-"));
  const [port] = await freePorts(1);
  const url = `https://127.0.0.1:${port}`;
  const fixture = await AuthFixture.start({
    "data-dir": dataDir,
    "auto-tls": "true",
    "listen-client-urls": url,
    "advertise-client-urls": url,
    "listen-client-http-urls": "http://127.0.0.1:0",
  });
  onTestFinished(() => fixture.close().finally(() => rmSync(dataDir, { recursive: true })));
  const anyone = fixture.caller({}, { tls: { rejectUnauthorized: false } });
  await addUser(anyone, "root", "r", ["root"]);
  await addUser(anyone, "guest", "g");
  await anyone.auth.authEnable({});
  const run = (command: string) => portal(url, `${command} --insecure-skip-tls-verify`);
  expect(await run("endpoint scrub --user=guest:g")).toMatch(/^1 .*permission denied/);
  expect(await run("endpoint scrub --user=root:r")).toMatch(/^0 \S+ is sound/);
  expect(await run("cluster health --user=guest:g")).toMatch(/last pass: default \w+ ago/);
});
