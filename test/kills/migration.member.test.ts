// Kills `portal migrate` and the mirror at every request. They keep no files, so a kill leaves only
// the destination's keys and leases. These are recorded around each request of one run, and the
// command is then repeated on a new member for each distinct state, after the source has changed.

import { isDeepStrictEqual } from "node:util";
import { beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { SerialQueue } from "../../src/base/async/serial-queue.ts";
import { runCommandLine } from "../../src/cli/cli.ts";
import { testIo } from "../../src/cli/testing/test-io.ts";
import { Client } from "../../src/client/client.ts";
import { Caller } from "../../src/client/connection/caller.ts";
import { mirror } from "../../src/operations/mirror/mirror.ts";
import { markerLease } from "../../src/operations/mirror/resume.ts";
import { Portal } from "../../src/portal.ts";
import { portal } from "./kill-points.ts";

interface State {
  readonly pairs: readonly (readonly [key: string, value: string, lease: bigint])[];
  readonly leases: readonly bigint[];
}

let source: Portal;
beforeEach(async () => {
  const plain = Array.from({ length: 140 }, (_, i) => [`key ${i}`, "old", 0n] as const);
  const pairs = [["a", "old", 1n] as const, ["b", "old", 2n] as const, ...plain];
  source = await startMember({ pairs, leases: [1n, 2n] });
});

async function startMember({ pairs, leases }: State = { pairs: [], leases: [] }): Promise<Portal> {
  const member = await Portal.start({ memory: true, listen: "127.0.0.1:0" });
  onTestFinished(() => member.close());
  const { client } = member;
  for (const id of leases) await client.leases.grant({ id, ttlMs: 3_600_000, keepAlive: false });
  await Promise.all(
    pairs.map(([key, value, lease]) => client.put(key, value, lease ? { lease } : {})),
  );
  return member;
}

async function stateOf({ client }: { client: Client }): Promise<State> {
  const [{ kvs }, { ids }] = await Promise.all([
    client.getAll({ all: true }),
    client.leases.list(),
  ]);
  return { pairs: kvs.map((kv) => [kv.keyText, kv.text, kv.lease]), leases: [...ids].sort() };
}

/** Lets only one write be in flight during `run`, and records the destination after each. */
async function recordStates(run: (destination: Portal) => Promise<unknown>): Promise<State[]> {
  const destination = await startMember();
  const states = [await stateOf(destination)];
  // A read of the writing client would wait for the write that is being recorded.
  await using client = new Client(destination.endpoints);
  const queue = new SerialQueue();
  const { unary } = Caller.prototype;
  using spy = vi.spyOn(Caller.prototype, "unary");
  spy.mockImplementation(function (this: Caller, ...args) {
    if (args[1] === "read") return unary.apply(this, args);
    return queue.run(async () => {
      const response = await unary.apply(this, args);
      const state = await stateOf({ client });
      if (!isDeepStrictEqual(state, states.at(-1))) states.push(state);
      return response;
    });
  });
  await run(destination);
  await queue.run(async () => {});
  return states;
}

/** Waits for the initial copy, and then for each of two changes. */
async function changeWhileFollowed({ client }: Portal): Promise<void> {
  const read = async (key: string) => (await client.get(key))?.text;
  await expect.poll(() => read("key 99")).toBe("old");
  await source.client.put("key 1", "followed");
  await expect.poll(() => read("key 1")).toBe("followed");
  await source.client.put("new", "followed");
  await expect.poll(() => read("new")).toBe("followed");
}

function migrate(to: Portal): Promise<string> {
  return portal("migrate", `--from=${source.endpoints}`, `--to=${to.endpoints}`, "--cut-over");
}

/** Runs a migration whose operator asks for the cutover after `work`. */
async function migrateDuring(to: Portal, work: () => Promise<void>): Promise<void> {
  async function* stdin() {
    await work();
    yield "c\n";
  }
  const { io, err } = testIo();
  const words = ["migrate", `--from=${source.endpoints}`, `--to=${to.endpoints}`];
  expect(await runCommandLine(words, { ...io, stdin: stdin() }), err()).toBe(0);
}

test("a migration resumes from every state before its cutover", async () => {
  await source.client.kv.compact(100);
  const states = await recordStates((to) => migrateDuring(to, () => changeWhileFollowed(to)));
  expect(states.length).toBeGreaterThanOrEqual(9);
  const finished = states.pop();
  expect(finished).toEqual(await stateOf(source));
  await source.client.put("key 10", "changed after the kill");
  await source.client.delete("key 11");
  await source.client.leases.revoke(1n);
  await Promise.all(
    states.map(async (state, index) => {
      const destination = await startMember(state);
      await migrate(destination);
      expect(await stateOf(destination), `kill ${index + 1}`).toEqual(await stateOf(source));
    }),
  );
  await expect(migrate(await startMember(finished))).rejects.toThrow("is not empty");
});

test.each<[string, (destination: Client) => Promise<unknown>]>([
  ["a client has added a key", (destination) => destination.put("foreign", "old")],
  ["a client has changed a key", (destination) => destination.put("key 1", "foreign")],
  [
    "the source has compacted a copied value",
    async () => source.client.kv.compact((await source.client.put("key 1", "new")).header.revision),
  ],
])("a migration does not resume if %s", async (_, act) => {
  const destination = await startMember({
    pairs: [["key 1", "old", 0n]],
    leases: [markerLease.id],
  });
  await act(destination.client);
  const before = await stateOf(destination);
  await expect(migrate(destination)).rejects.toThrow("is not empty");
  expect(await stateOf(destination)).toEqual(before);
});

/** `portal make-mirror` stops only on a signal, so this calls the operation behind it. */
async function mirrorDuring(to: Portal, work: () => Promise<void>): Promise<void> {
  const stop = new AbortController();
  const [prefix, ignore] = [Buffer.alloc(0), () => {}];
  const events = { onCopied: ignore, onUnavailable: ignore, onRecovered: ignore };
  const running = mirror(
    { prefix, destinationPrefix: prefix, startRevision: 0, maxTxnOperations: 50 },
    { source: source.client, destination: to.client, signal: stop.signal, ...events },
  );
  await Promise.race([running, work()]).finally(() => stop.abort());
}

test("a mirror resumes from every state", async () => {
  const states = await recordStates((to) => mirrorDuring(to, () => changeWhileFollowed(to)));
  expect(states.length).toBeGreaterThanOrEqual(6);
  await source.client.put("key 10", "changed after the kill");
  const pairs = (await stateOf(source)).pairs.map(([key, value]) => [key, value, 0n]);
  for (const state of states) {
    const to = await startMember(state);
    await mirrorDuring(to, async () => {
      await expect.poll(() => stateOf(to)).toEqual({ pairs, leases: [] });
    });
  }
});
