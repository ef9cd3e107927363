// Tests interrupted downloads in a cluster of three in-memory members, by counting the bytes sent.
import { expect, onTestFinished, test, vi } from "vitest";
import { systemError } from "../../../io/testing/memory-disk.ts";
import { aMessage } from "../../peer/testing/any-message.ts";
import { MessageType } from "../../raft/message.ts";
import { RepairCluster } from "../testing/repair-cluster.ts";
import { DonorSearch } from "./donor-search.ts";

const part = "/data/member/fetched.part";
const options = { snapshotCatchupEntries: 2, maxWals: 1 };

/** Leaves `receiver` in need of a database. Its first download hangs after 70 % until `reset`. */
async function interrupted(cause: "lag" | "damage" = "lag") {
  const cluster = new RepairCluster();
  const [leader, donor, receiver] = await cluster.start(options);
  if (cause === "lag") await receiver.stop();
  for (let i = 0; i < 2; i++) await cluster.write(150);
  await cluster.run(donor.replica.defragment());
  const link = { tableBytes: 0, reset: undefined as (() => void) | undefined };
  const sizeBytes = (await donor.tables()).reduce((n, at) => n + donor.disk.bytesOf(at).length, 0);
  async function* carry(chunks: AsyncIterable<Uint8Array>) {
    let count = 0;
    for await (const chunk of chunks) {
      if (!link.reset && link.tableBytes > 0.7 * sizeBytes)
        await new Promise((_, reject) => (link.reset = () => reject(new Error("reset"))));
      if (count++ > 0) link.tableBytes += chunk.length;
      yield chunk;
    }
  }
  cluster.onOffer = async (offer) => ({ ...offer, chunks: carry(offer.chunks) });
  await (cause === "lag" ? receiver.start(options) : receiver.damage());
  await cluster.until(() => link.reset);
  /** Resolves to the number of times that the database was sent. */
  const finish = async () => {
    await cluster.healed();
    await cluster.pass(500);
    expect(await receiver.disk.exists(part)).toBe(false);
    expect((await cluster.run(receiver.replica.scrub())).findings).toEqual([]);
    return link.tableBytes / sizeBytes;
  };
  return { cluster, leader, donor, receiver, reset: link.reset as () => void, finish };
}

const events: Record<string, (world: Awaited<ReturnType<typeof interrupted>>) => unknown> = {
  "a cut connection": ({ reset }) => reset(),
  "a hung connection": () => {},
  "a power cut of the receiver that damages a file": async ({ receiver }) => {
    receiver.cutPower();
    const sizeOf = (path: string) => receiver.disk.bytesOf(path).length;
    const paths = (await receiver.tables(part)).filter(sizeOf);
    const [path = ""] = paths.sort((a, b) => sizeOf(a) - sizeOf(b));
    receiver.disk.edit(path, (bytes) => bytes.fill(7, bytes.length - 9));
    await receiver.start(options);
  },
  "a power cut of the donor": async ({ cluster, donor, reset }) => {
    donor.cutPower();
    reset();
    await cluster.pass(1000);
    await donor.start(options);
  },
  "a deposed leader's file": ({ receiver }) => receiver.handler?.snapshotPath(1, 0),
  "the loss of the leader": async ({ cluster, leader }) => {
    await cluster.write(10);
    leader.cutPower();
  },
};

test.each(Object.entries(events))("a snapshot resumes after %s", async (_, event) => {
  const world = await interrupted();
  await event(world);
  expect(await world.finish()).toBeLessThan(1.2);
  expect(world.cluster.snapshotsSent).toBe(0);
});

test.each(Object.entries(events).slice(1, 4))("a repair resumes after %s", async (_, event) => {
  const world = await interrupted("damage");
  await event(world);
  expect(await world.finish()).toBeLessThan(1.2);
});

test("starts over with another member if the donor stays away", async () => {
  const { donor, reset, finish } = await interrupted();
  donor.cutPower();
  reset();
  expect(await finish()).toBeGreaterThan(1.6);
});

test("does not continue files that the donor has written anew under the same names", async () => {
  const { donor, reset, finish } = await interrupted();
  for (const path of await donor.tables()) donor.disk.putBack(path, donor.disk.bytesOf(path));
  reset();
  expect(await finish()).toBeGreaterThan(1.6);
});

test("installs nothing that was damaged in transit", async () => {
  const { cluster, receiver, reset, finish } = await interrupted();
  const { onOffer } = cluster;
  async function* damage(chunks: AsyncIterable<Uint8Array>) {
    let count = 0;
    for await (const chunk of chunks) yield count++ > 0 ? Buffer.from(chunk).fill(7, 8, 12) : chunk;
  }
  cluster.onOffer = async (offer) => ({ ...offer, chunks: damage(offer.chunks) });
  reset();
  await cluster.pass(1000);
  expect(receiver.replica.store.keyCount).toBe(20);
  cluster.onOffer = onOffer;
  expect(await finish()).toBeLessThan(1.2);
});

test.each(["foreseen", "sudden"])("gives up its files after a %s lack of space", async (kind) => {
  const { cluster, receiver, reset, finish } = await interrupted();
  const { disk, freeBytes } = receiver;
  if (kind === "foreseen") receiver.freeBytes = async () => 100;
  else
    disk.fault = (operation, path) =>
      operation === "write" && path.includes(part) ? systemError("ENOSPC", path) : undefined;
  reset();
  await cluster.until(() => receiver.replica.fullDisk);
  expect(await receiver.tables(part)).toEqual([]);
  disk.fault = () => undefined;
  receiver.freeBytes = freeBytes;
  await finish();
});

test("stops during a download, and asks for a file if no member offers a database", async () => {
  const { cluster, receiver } = await interrupted();
  await receiver.stop();
  await receiver.disk.remove(part);
  cluster.onOffer = () => Promise.reject(new Error("refused"));
  await receiver.start(options);
  await cluster.until(() => cluster.snapshotsSent > 0);
});

test("does not wait to resume a download if it knows no peer", async () => {
  const { cluster, reset } = await interrupted();
  const probe = vi.spyOn(DonorSearch.prototype, "probe").mockResolvedValue([]);
  onTestFinished(() => probe.mockRestore());
  reset();
  await cluster.until(() => cluster.snapshotsSent > 0, 5000);
});

test("a wrong offset does not harm the donor, and ends in a request for a file", async () => {
  const { cluster, leader, donor, reset } = await interrupted();
  const { fetchDatabase } = cluster.peerClient as Required<typeof cluster.peerClient>;
  cluster.peerClient.fetchDatabase = async (url, request, signal) => {
    if (leader.peerUrls.includes(url)) throw new Error("refused");
    const held = Object.fromEntries(Object.keys(request.held ?? {}).map((id) => [id, 1]));
    return fetchDatabase(url, { ...request, held }, signal);
  };
  reset();
  await cluster.until(() => cluster.snapshotsSent > 0, 130_000);
  expect(donor.status.found.database).toBe(0);
});

test("does not acknowledge a later leader's entries to the leader that invited it", async () => {
  const { cluster, leader, donor, receiver } = await interrupted();
  const { appliedIndex: index, raftTerm: term } = leader.replica;
  receiver.isCut = true;
  await cluster.run(leader.replica.reconfigurer.moveLeader(donor.id));
  await cluster.write(1);
  const snapshot = { metadata: { index, term } } as never;
  const message = aMessage({ type: MessageType.snap, from: leader.id, term, snapshot });
  let receivedBytes = 0;
  receiver.handler?.onInvitation?.(message, (bytes) => (receivedBytes += bytes)).catch(() => {});
  await cluster.pass(1000);
  expect(receivedBytes).toBeGreaterThan(0);
  expect(receiver.replica.appliedIndex).toBeLessThan(index);
});
