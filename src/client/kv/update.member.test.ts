import {
  afterAll,
  beforeAll,
  beforeEach,
  describe,
  expect,
  onTestFinished,
  test,
  vi,
} from "vitest";
import { Status, StatusError } from "../../base/status.ts";
import { Portal } from "../../portal.ts";
import { EtcdErrors } from "../../wire/errors.ts";
import { connectTransport } from "../connection/grpc-transport.ts";
import { allKeys, Client, deleteKey, type KeyValue, op } from "../index.ts";

const { PORTAL_TEST_STORE: etcd } = process.env;
const increment = (kv: KeyValue | undefined) => String(Number(kv?.text ?? 0) + 1);
const unknown = { reason: "outcomeUnknown", notExecuted: false };

let client: Client;
const stored = async () => (await client.get("n"))?.text;

/** Returns a client whose first write runs `fault`, which may deliver it, and then loses the reply. */
function losingClient(fault: (deliver: () => Promise<unknown>) => unknown, notExecuted = false) {
  const real = connectTransport({
    endpoints: client.endpoints,
    tls: undefined,
    holdsProcess: false,
    connectTimeoutMs: 60_000,
    maxReceiveMessageBytes: 1 << 20,
    token: () => undefined,
  });
  let writes = 0;
  const txn: typeof real.kv.txn = async (request, options) => {
    if (!request.compare?.length || writes++ > 0) return real.kv.txn(request, options);
    await fault(() => real.kv.txn(request));
    throw new StatusError(Status.UNAVAILABLE, "the connection was lost", { notExecuted });
  };
  const transport = { ...real, kv: { ...real.kv, txn } };
  const losing = new Client({ namespace: "update/", timeoutMs: 60_000 }, { transport });
  onTestFinished(() => losing.close());
  return losing;
}

describe(etcd ? "on etcd" : "on a Portal member", () => {
  let portal: Portal | undefined;
  beforeAll(async () => {
    if (!etcd) portal = await Portal.start({ memory: true });
    const endpoints = portal?.endpoints ?? String(etcd);
    client = new Client({ endpoints, namespace: "update/", timeoutMs: 60_000 });
  });
  beforeEach(async () => {
    await client.delete(allKeys);
    await client.put("n", "0");
  });
  afterAll(() => client.close().then(() => portal?.close()));

  test("concurrent increments each count once, and take turns instead of racing", async () => {
    const counted = vi.fn(increment);
    const all = await Promise.all(Array.from({ length: 60 }, () => client.update("m", counted)));
    expect(new Set(all.map(({ current }) => current?.text)).size).toBe(60);
    expect((await client.get("m"))?.text).toBe("60");
    expect(counted.mock.calls.length).toBeLessThan(4 * 60);
  });

  test("a function that waits for a later update does not block it", async () => {
    let runs = 0;
    await client.update("n", async (kv) => {
      if (runs++ < 2) await client.update("n", increment);
      return increment(kv);
    });
    expect(await stored()).toBe("3");
  });

  test("writes, deletes and keeps several keys, and retries if a kept key changes", async () => {
    let runs = 0;
    const { current } = await client.updateAll(["n", "new", "kept"], async ([, , kept]) => {
      if (runs++ === 0) await client.put("kept", "k");
      return [deleteKey, kept?.text ?? "stale", undefined];
    });
    expect(current.map((kv) => kv?.text)).toEqual([undefined, "k", "k"]);
    expect(JSON.stringify(current[1])).toBe(JSON.stringify(await client.get("new")));
    expect(await client.count(allKeys)).toBe(2);
    expect((await client.update("n", () => deleteKey)).changed).toBe(false);
  });

  test("a put grants a time to live, which an update keeps or replaces", async () => {
    const ttlMs = async () => {
      const lease = (await client.get("n"))?.lease;
      return lease && (await client.leases.timeToLive(lease)).grantedTtlMs;
    };
    const { previous } = await client.put("n", "1", { ttlMs: 99_001, prevKv: true });
    expect(previous?.text).toBe("0");
    await client.update("n", increment);
    expect(await ttlMs()).toBe(100_000);
    await client.update("n", increment, { ttlMs: 200_000 });
    expect(await ttlMs()).toBe(200_000);
    await client.update("n", increment, { ttlMs: Number.POSITIVE_INFINITY });
    expect(await ttlMs()).toBe(0n);
  });

  test("rejects invalid arguments without writing", async () => {
    for (const call of [
      () => client.put("n", "1", { ttlMs: -1 }),
      () => client.put("n", "1", { ttlMs: "5s" as never }),
      async () => op.put("n", "1", { ttlMs: 0 }),
      () => client.update("n", increment, { ttlMs: 0 }),
      () => client.update("n", increment, { lease: 1n } as never),
      () => client.update("n", () => null as never),
      () => client.updateAll(["n", "n"], () => ["1", "2"]),
      () => client.updateAll(["n", "m"], () => ["1"]),
      () => client.updateAll(["n"], () => "1" as never),
    ])
      await expect(call(), String(call)).rejects.toMatchObject({ reason: "invalidArgument" });
    expect(await stored()).toBe("0");
  });

  test("stops at its bound, its signal, its time limit or an exception", async () => {
    const conflict = vi.fn(() => client.put("n", "0").then(() => "1"));
    await expect(client.update("n", conflict, { maxAttempts: 3 })).rejects.toMatchObject({
      reason: "aborted",
    });
    expect(conflict).toHaveBeenCalledTimes(3);
    const abort = new AbortController();
    const hang = () => new Promise<string>(() => abort.abort());
    await expect(client.update("n", hang, { signal: abort.signal })).rejects.toMatchObject({
      reason: "canceled",
    });
    await expect(client.update("n", hang, { timeoutMs: 50 })).rejects.toMatchObject({
      code: Status.DEADLINE_EXCEEDED,
    });
    await expect(client.update("n", () => Promise.reject(new Error("mine")))).rejects.toThrow(
      "mine",
    );
    expect(await stored()).toBe("0");
  });

  test("a lost reply does not repeat the change, even after a later write", async () => {
    await expect(losingClient((deliver) => deliver()).update("n", increment)).rejects.toMatchObject(
      unknown,
    );
    const overwritten = losingClient((deliver) =>
      deliver().then(() => client.update("n", increment)),
    );
    await expect(overwritten.update("n", increment)).rejects.toMatchObject(unknown);
    expect(await stored()).toBe("3");
  });

  test("another writer's equal value is not taken for success", async () => {
    const losing = losingClient(() => client.update("n", increment));
    await expect(losing.update("n", increment)).rejects.toMatchObject(unknown);
    expect(await stored()).toBe("1");
  });

  test.each([
    [undefined, "1"],
    ["7", "8"],
  ])(
    "a lost request is retried and has no effect when it arrives late (rival: %s)",
    async (rival, result) => {
      let late = async (): Promise<unknown> => undefined;
      const losing = losingClient(async (deliver) => {
        late = deliver;
        if (rival) await client.put("n", rival);
      });
      expect((await losing.update("n", increment)).current?.text).toBe(result);
      expect(await late()).toMatchObject({ succeeded: false });
      expect(await stored()).toBe(result);
    },
  );

  test("a key that was created and consumed is not created again", async () => {
    const losing = losingClient((deliver) => deliver().then(() => client.delete("job")));
    await expect(losing.updateAll(["n", "job"], () => [undefined, "x"])).rejects.toMatchObject(
      unknown,
    );
    expect(await client.get("job")).toBeUndefined();
  });

  test("an exceeded quota is an unknown outcome, because etcd applies that write", async () => {
    const { code, message } = EtcdErrors.noSpace;
    const full = losingClient(async (deliver) => {
      await deliver();
      throw new StatusError(code, message);
    });
    await expect(full.update("n", increment)).rejects.toMatchObject({
      ...unknown,
      cause: { reason: "noSpace" },
    });
  });

  test("a request that was never sent leaves no doubt", async () => {
    await losingClient(() => client.update("n", increment), true).update("n", increment);
    expect(await stored()).toBe("2");
  });

  test("a cancellation during the write is an unknown outcome", async () => {
    const abort = new AbortController();
    const update = losingClient(() => abort.abort()).update("n", increment, {
      signal: abort.signal,
    });
    await expect(update).rejects.toMatchObject(unknown);
  });
});
