// Tests Maintenance.Snapshot over a real connection: completeness, the hash, backpressure and
// cleanup of the temporary file.

import { createHash } from "node:crypto";
import { afterEach, beforeEach, expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { Status } from "../../../base/status.ts";
import { Channel } from "../../../rpc/grpc/client/channel.ts";
import { createClient } from "../../../rpc/grpc/client/client.ts";
import { GrpcServer } from "../../../rpc/grpc/server/server.ts";
import type { Listener } from "../../../rpc/http2/listener.ts";
import { MaintenanceDefinition, type SnapshotResponse } from "../../../wire/generated/rpc.ts";
import { buildDatabase } from "../../member/snapshot/build-database.ts";
import { MemberWorld } from "../../member/testing/member-world.ts";
import { Store } from "../../mvcc/store.ts";
import { readMetadata } from "../../mvcc/tables/meta-table.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { MaintenanceService } from "./maintenance-service.ts";

const folder = "/data/member/snap";

let world: MemberWorld;
let server: GrpcServer;
let listener: Listener;
let channel: Channel;
/** Number of snapshot bytes read from disk. */
let bytesRead = 0;

beforeEach(async () => {
  world = new MemberWorld();
  const replica = await world.open();
  const open = replica.openSnapshot.bind(replica);
  replica.openSnapshot = async (signal) => {
    const reader = await open(signal);
    const read: typeof reader.read = async (buffer, position) => {
      bytesRead += buffer.length;
      return reader.read(buffer, position);
    };
    return { ...reader, read };
  };
  bytesRead = 0;
  for (let i = 0; i < 200; i++) await world.put(`key${i}`, "v".repeat(40_000));
  await world.delete("key7");
  server = new GrpcServer({});
  server.addService(MaintenanceDefinition, new MaintenanceService(replica, silentLogger));
  listener = await server.listen({ host: "127.0.0.1", port: 0 });
  channel = new Channel(`127.0.0.1:${listener.port}`);
});

afterEach(async () => {
  await channel.close();
  await server.shutdown(0);
  await world.close();
});

function snapshot(signal?: AbortSignal): AsyncIterable<SnapshotResponse> {
  return createClient(MaintenanceDefinition, channel).snapshot({}, signal ? { signal } : {});
}

/** Reads the stream to its end, because buffered chunks are delivered before an error. */
async function readOn(pieces: AsyncIterator<SnapshotResponse>): Promise<void> {
  while (!(await pieces.next()).done);
}

const turn = () => new Promise((resolve) => setTimeout(resolve, 10));

async function untilRemoved(): Promise<void> {
  await expect.poll(() => world.disk.list(folder)).toEqual(["db"]);
}

test("the chunks form the database file, and the last one is its hash", async () => {
  const pieces: SnapshotResponse[] = [];
  for await (const piece of snapshot()) pieces.push(piece);
  const hash = pieces.pop() as SnapshotResponse;
  const file = Buffer.concat(pieces.map(({ blob }) => blob));
  expect(createHash("sha256").update(file).digest().equals(hash.blob)).toBe(true);
  expect(file.length % 4096).toBe(0);
  expect(pieces[0]?.header?.revision).toBe(world.replica.store.currentRevision);
  let left = file.length;
  for (const { blob, remainingBytes, version } of pieces) {
    left -= blob.length;
    expect(remainingBytes).toBe(left);
    expect(version).toBe("3.7.0");
  }
  expect(hash.remainingBytes).toBe(0);
  await untilRemoved();
  // Another member can restore the same state from the received file.
  const path = "/data/received";
  const target = await world.disk.open(path, "create-exclusive");
  await target.write(file, 0, file.length, 0);
  const backend = new MemoryBackend();
  await buildDatabase({ disk: world.disk, path, backend, clock: world.clock });
  const copy = Store.open({}, { backend });
  expect(copy.hashKv(0)).toEqual(world.replica.store.hashKv(0));
  expect(readMetadata(backend).consistentIndex).toBe(world.replica.appliedIndex);
});

test("a stalled client pauses reading, and cancelling removes the temporary file", async () => {
  const abort = new AbortController();
  const pieces = snapshot(abort.signal)[Symbol.asyncIterator]();
  const first = await pieces.next();
  const sizeBytes = (first.value as SnapshotResponse).remainingBytes;
  expect(sizeBytes).toBeGreaterThan(7_000_000);
  for (let i = 0; i < 20; i++) await turn();
  expect(bytesRead).toBeLessThan(sizeBytes / 2);
  expect(await world.disk.list(folder)).toEqual([expect.stringMatching(/\.tmp$/), "db"]);
  abort.abort();
  await expect(readOn(pieces)).rejects.toMatchObject({ code: Status.CANCELLED });
  await untilRemoved();
  expect(bytesRead).toBeLessThan(sizeBytes / 2);
});

test("cancelling while the snapshot is being written removes the temporary file", async () => {
  const abort = new AbortController();
  const pieces = snapshot(abort.signal)[Symbol.asyncIterator]();
  const first = pieces.next();
  for (let i = 0; i < 50; i++) {
    if ((await world.disk.list(folder)).some((name) => name.endsWith(".tmp"))) break;
    await new Promise((resolve) => setImmediate(resolve));
  }
  abort.abort();
  await expect(first).rejects.toMatchObject({ code: Status.CANCELLED });
  await untilRemoved();
});
