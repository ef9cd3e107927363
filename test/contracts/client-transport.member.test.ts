// The contract that both transports of the client must satisfy: a socket, and the direct calls of an
// embedded member's own client.

import { AsyncLocalStorage } from "node:async_hooks";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { silentLogger } from "../../src/base/log/logger.ts";
import { Status } from "../../src/base/status.ts";
import { Client, type ClientOptions } from "../../src/client/client.ts";
import type { ServerCallBase } from "../../src/rpc/grpc/server/server-call.ts";
import type { ServerInterceptor } from "../../src/rpc/grpc/server-types.ts";
import type { FlagName } from "../../src/store/config/flags/flag-table.ts";
import { buildServerConfig } from "../../src/store/config/server-config.ts";
import { startServer } from "../../src/store/server/start-server.ts";

interface Setup {
  readonly flags?: Partial<Record<FlagName, string>>;
  readonly options?: ClientOptions;
  readonly interceptors?: ServerInterceptor[];
}

function temporaryFile(): string {
  const folder = mkdtempSync(join(tmpdir(), "portal-transport-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return join(folder, "file");
}

/** Leaves every put unanswered, and counts those that are still open. */
function hangingPuts() {
  const puts = { open: 0, interceptors: [] as ServerInterceptor[] };
  puts.interceptors.push({
    wrapUnary: ({ name }, handler) =>
      name !== "Put"
        ? handler
        : (call) => {
            puts.open++;
            call.onCancel = () => void puts.open--;
          },
  });
  return puts;
}

const numbers = (length: number) => Array.from({ length }, (_, at) => at);

describe.each(["socket", "local"])("%s transport", (kind) => {
  async function start({ flags, options, interceptors = [] }: Setup = {}) {
    const url = "http://127.0.0.1:0";
    const urls = {
      "listen-client-urls": url,
      "advertise-client-urls": url,
      "listen-native-urls": "",
    };
    const texts = Object.entries({ ...urls, "bcrypt-cost": "4", ...flags }) as [FlagName, string][];
    const { config } = buildServerConfig("portal", new Map(texts));
    const server = await startServer(config, silentLogger, { memory: true, interceptors });
    const local = kind === "local" ? server.connect?.() : undefined;
    const client = new Client({ endpoints: server.clientUrls, ...options }, { local });
    let closing: Promise<void> | undefined;
    const stop = () => (closing ??= server.close());
    onTestFinished(() => client.close().then(stop));
    return { client, stop };
  }

  test.each(["100000", "3"])(
    "keeps the order of unawaited calls with %s streams",
    async (limit) => {
      const { client } = await start({ flags: { "max-concurrent-streams": limit } });
      await client.get("connected");
      const all = numbers(limit === "3" ? 50 : 5000);
      const puts = all.map((n) => client.put(`k${n % 7}`, String(n)));
      expect((await client.get("k0"))?.text).toBe(String(all.findLast((n) => n % 7 === 0)));
      expect((await Promise.all(puts)).map(({ revision }) => revision - 2)).toEqual(all);
    },
  );

  test.each([10, 6000, 1_200_000])("shares no memory of a value of %d bytes", async (size) => {
    const { client } = await start();
    const events = client.watch("k", { startRevision: 1 })[Symbol.asyncIterator]();
    const value = Buffer.alloc(size, "a");
    const put = client.put("k", value);
    value.fill("b");
    await put;
    const { kvs } = await client.getAll({ prefix: "k" });
    for (const kv of [await client.get("k"), (await events.next()).value?.kv, ...kvs])
      new Uint8Array(kv?.value.buffer as ArrayBuffer).fill(0);
    expect((await client.get("k"))?.text).toBe("a".repeat(size));
    for await (const { kv } of client.watch("k", { startRevision: 1 }))
      return expect(kv.text).toBe("a".repeat(size));
  });

  test.each(["k", ""])(
    "serves timers and other clients during a loop of reads of %j",
    async (key) => {
      const { client } = await start();
      await using other = client.at(client.endpoints);
      let isDone = false;
      setTimeout(() => other.put("k", "1").then(() => (isDone = true)), 1);
      for (let reads = 0; !isDone && reads < 1_000_000; reads++)
        await client.get(key).catch(() => {});
      expect(isDone).toBe(true);
    },
  );

  test("gives each result memory of its own, which its caller may transfer", async () => {
    const { client } = await start();
    for (const key of ["a", "b", "n"]) await client.put(key, "41");
    const transfer = async () => {
      const buffer = (await client.get("b"))?.value.buffer as ArrayBuffer;
      structuredClone(buffer, { transfer: [buffer] });
    };
    const increment = () => client.update("n", (kv) => String(Number(kv?.text) + 1));
    const [kept] = await Promise.all([client.get("a"), transfer(), increment()]);
    expect([kept?.text, (await client.get("n"))?.text]).toEqual(["41", "42"]);
  });

  test("ends the watches of a derived client when its parent is closed", async () => {
    const { client } = await start();
    const watcher = client.as("").as("").watch("k");
    await watcher.ready;
    await client.close();
    await expect(watcher[Symbol.asyncIterator]().next()).rejects.toThrow("Client is closed");
  });

  test("delivers a write's event before the answer to the next call", async () => {
    const { client } = await start();
    const live = await client.live("a/");
    await client.put("a/k", "first");
    await expect.poll(() => live.get("k")).toBe("first");
    for (const n of numbers(20)) {
      await client.put("a/k", String(n));
      await client.get("other");
      expect(live.get("k")).toBe(String(n));
    }
  });

  test("applies users and roles, and records them in the audit log", async () => {
    const file = temporaryFile();
    const { client, stop } = await start({ flags: { "audit-log": file } });
    for (const name of ["root", "ann"]) await client.auth.userAdd(name, { password: "secret" });
    await client.auth.userGrantRole("root", "root");
    await client.auth.enable();
    const as = async (name: string) => client.as(await client.auth.authenticate(name, "secret"));
    await expect(client.get("k")).rejects.toThrow("user name is empty");
    await expect((await as("ann")).put("k", "1")).rejects.toThrow("permission denied");
    await (await as("root")).put("k", "2");
    await stop();
    const records = readFileSync(file, "utf8")
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line));
    const address = expect.stringMatching(kind === "local" ? /^127.0.0.1:0$/ : /^127.0.0.1:[1-9]/);
    expect(records.filter(({ operation }) => operation === "Put")).toMatchObject([
      { caller: { name: "ann", address, library: "portal-client" }, result: "refused" },
      { caller: { name: "root", address, protocol: "grpc" }, revision: 2 },
    ]);
  });

  test("applies the limits of the loopback address", async () => {
    const file = temporaryFile();
    writeFileSync(file, "rates: [{ client: 127.0.0.1, writes-per-second: 0.001, write-burst: 1 }]");
    const { client } = await start({
      flags: { "limits-file": file },
      options: { retry: { attempts: 1 } },
    });
    await client.put("k", "1");
    await expect(client.put("k", "2")).rejects.toThrow("limit reached");
  });

  test("limits the sizes of requests and responses", async () => {
    const { client } = await start({ options: { maxReceiveMessageBytes: 1000 } });
    await expect(client.put("k", Buffer.alloc(1_600_000))).rejects.toThrow("request is too large");
    await expect(client.put("k", Buffer.alloc(3_000_000))).rejects.toThrow("larger than max");
    for (const n of numbers(4)) await client.put(`k${n}`, Buffer.alloc(1_000_000));
    await expect(client.get("k0")).rejects.toThrow(/larger than max \(\d+ vs. 1000\)/);
    await expect(client.getAll({ prefix: "k" })).rejects.toMatchObject({
      reason: "resourceExhausted",
    });
    expect(await client.count({ prefix: "k" })).toBe(4);
  });

  test("holds back a stream that is not read, and then delivers all of it", async () => {
    let sentBytes = () => 0;
    const begin: ServerInterceptor["begin"] = (call) => {
      if (call.method.name === "RangeStream") sentBytes = () => (call as ServerCallBase).sentBytes;
      return undefined;
    };
    const { client } = await start({ interceptors: [{ begin }] });
    for (const n of numbers(100)) await client.put(`k${n}`, Buffer.alloc(300_000, n));
    let pairs = 0;
    for await (const { kvs } of client.kv.stream({ prefix: "k" })) {
      if (pairs === 0) {
        for (const _ of numbers(200)) await client.put("other", "1");
        expect(sentBytes()).toBeLessThan(20_000_000);
      }
      pairs += kvs.filter(({ keyText, value }) => keyText === `k${value.at(-1)}`).length;
    }
    expect(pairs).toBe(100);
  });

  test("ends a hung call at its time limit, its signal and the client's close", async () => {
    const puts = hangingPuts();
    const { client } = await start(puts);
    await client.get("connected");
    await expect(client.put("a", "1", { timeoutMs: 50 })).rejects.toMatchObject({
      code: Status.DEADLINE_EXCEEDED,
    });
    const controller = new AbortController();
    for (const end of [() => controller.abort(), () => client.close()]) {
      await expect.poll(() => puts.open).toBe(0);
      const { signal } = controller.signal.aborted ? new AbortController() : controller;
      const failure = client.put("b", "1", { signal }).catch((error: unknown) => error);
      await expect.poll(() => puts.open).toBe(1);
      await end();
      expect(await failure).toMatchObject({ code: Status.CANCELLED, notExecuted: false });
    }
    await expect.poll(() => puts.open).toBe(0);
  });

  test("names the limit of streams if a call times out behind it", async () => {
    const puts = hangingPuts();
    const { client } = await start({ ...puts, flags: { "max-concurrent-streams": "1" } });
    client.put("a", "1", { timeoutMs: Number.POSITIVE_INFINITY }).catch(() => {});
    await expect.poll(() => puts.open).toBe(1);
    await expect(client.get("b", { timeoutMs: 200 })).rejects.toThrow(
      "limit of 1 concurrent calls",
    );
  });

  test("reports that a write was not executed if it was cancelled first or the member has stopped", async () => {
    const { client, stop } = await start({ options: { retry: { attempts: 1 } } });
    const signal = AbortSignal.abort();
    await expect(client.put("k", "1", { signal })).rejects.toMatchObject({
      code: Status.CANCELLED,
      notExecuted: true,
    });
    await stop();
    await expect(client.put("k", "1")).rejects.toMatchObject({
      code: Status.UNAVAILABLE,
      notExecuted: true,
    });
  });

  test("keeps the caller's async context from the member", async () => {
    const storage = new AsyncLocalStorage();
    onTestFinished(() => storage.disable());
    const seen: unknown[] = [];
    const { client } = await start({
      interceptors: [{ begin: () => void seen.push(storage.getStore()) }],
    });
    await storage.run("request", () =>
      client.put("k", "1").then(() => seen.push(storage.getStore())),
    );
    expect(seen).toEqual([undefined, "request"]);
  });

  test("connects to the endpoints that `at` names, also after `as`", async () => {
    const [{ client }, second] = [await start(), await start()];
    await second.client.put("k", "second");
    for (const source of [client, client.as("")]) {
      await using other = source.at(second.client.endpoints);
      expect((await other.get("k"))?.text).toBe("second");
    }
  });
});
