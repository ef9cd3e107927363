// Watches and leases share streams, but each callback must run in the async context of the caller
// that registered it.

import { AsyncLocalStorage } from "node:async_hooks";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Status, StatusError } from "../../base/status.ts";
import type { CallOptions } from "../../rpc/grpc/client-types.ts";
import { LeaseGrantResponse, LeaseKeepAliveResponse } from "../../wire/generated/rpc.ts";
import { FakeStream, fakeTransport } from "../testing/fake-transport.ts";
import { testClient } from "../testing/test-client.ts";

const storage = new AsyncLocalStorage<string>();
const users = ["Ann", "Bob"];
const warnings: string[] = [];
const onWarning = (warning: Error) => warnings.push(warning.message);

beforeAll(() => void process.on("warning", onWarning));
afterAll(() => void process.off("warning", onWarning));

/** Returns a stream factory and the list of streams that it has opened. */
function streams() {
  const opened: FakeStream<unknown, unknown>[] = [];
  const open = (options?: CallOptions) => {
    const stream = new FakeStream(options);
    opened.push(stream);
    return stream.asBidi();
  };
  return { opened, open: open as never };
}

test("calls onInterrupted in the async context of each watch's creator", async () => {
  const { opened, open } = streams();
  const { client, close } = testClient(fakeTransport({ watch: { watch: open } }));
  const seen: (string | undefined)[] = [];
  for (const user of users) {
    const onInterrupted = () => {
      seen.push(storage.getStore());
      throw new Error(`a bug of ${user}'s`);
    };
    storage.run(user, () => client.watch("key", { onInterrupted }));
  }
  await expect.poll(() => opened.length).toBe(1);
  opened[0]?.fail(new StatusError(Status.UNAVAILABLE, "away"));
  await expect.poll(() => opened.length).toBe(2);
  expect(seen).toEqual(users);
  expect(warnings).toEqual(["a bug of Ann's", "a bug of Bob's"]);
  await close();
});

test("calls lease callbacks in the async context of each lease's creator", async () => {
  const { opened, open } = streams();
  let lastId = 0n;
  const leaseGrant = async () => LeaseGrantResponse.fromPartial({ ID: ++lastId, TTL: 60 });
  const { client, close } = testClient(
    fakeTransport({ lease: { leaseGrant, leaseKeepAlive: open } }),
  );
  const seen: string[] = [];
  const note = (what: string) => () => seen.push(`${what} ${storage.getStore()}`);
  for (const user of users) {
    await storage.run(user, async () => {
      const lease = await client.lease(60, { onRenewed: note("renewed") });
      lease.onLost(note("lost"));
      lease.signal.addEventListener("abort", note("aborted"));
    });
  }
  await expect.poll(() => opened.length).toBe(1);
  const answer = (ID: bigint, TTL: number) =>
    opened[0]?.respond(LeaseKeepAliveResponse.fromPartial({ ID, TTL }));
  for (const [ID, user] of [1n, 2n].map((id, i) => [id, users[i]] as const)) {
    answer(ID, 60);
    answer(ID, 0);
    await expect.poll(() => seen.length).toBe(3);
    expect(seen.splice(0)).toEqual([`renewed ${user}`, `aborted ${user}`, `lost ${user}`]);
  }
  await close();
});
