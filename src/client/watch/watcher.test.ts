import { expect, test } from "vitest";
import { Status, StatusError } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import type { CallOptions } from "../../rpc/grpc/client-types.ts";
import {
  type DeepPartial,
  RangeResponse,
  type WatchRequest,
  WatchResponse,
} from "../../wire/generated/rpc.ts";
import { CompactedError, PortalError } from "../errors.ts";
import { FakeStream, fakeTransport } from "../testing/fake-transport.ts";
import { testClient } from "../testing/test-client.ts";
import type { WatchEvent } from "./watch-event.ts";

type Stream = FakeStream<DeepPartial<WatchRequest>, WatchResponse>;

/** Creates a fake Watch service that exposes the streams that the client opens. */
function watchServer(storeRevision = 1_000) {
  const streams: Stream[] = [];
  let wake: (() => void) | undefined;
  const transport = fakeTransport({
    kv: {
      range: async ({ revision = 0 }) =>
        RangeResponse.fromPartial({
          header: { revision: storeRevision },
          kvs: [{ value: Buffer.from("v"), modRevision: revision }],
        }),
    },
    watch: {
      watch: ((options?: CallOptions) => {
        const stream: Stream = new FakeStream(options);
        streams.push(stream);
        wake?.();
        return stream.asBidi();
      }) as never,
    },
  });
  const stream = async (index: number): Promise<Stream> => {
    while (streams.length <= index) {
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
    return streams[index] as Stream;
  };
  return { transport, stream, streams };
}

const created = (watchId: number, revision: number, clusterId = 1n) =>
  WatchResponse.fromPartial({ watchId, created: true, header: { revision, clusterId } });

const put = (watchId: number, key: string, revision: number) =>
  WatchResponse.fromPartial({
    watchId,
    header: { revision },
    events: [
      { type: 0, kv: { key: Buffer.from(key), value: Buffer.from("v"), modRevision: revision } },
    ],
  });

const createOf = (request: DeepPartial<WatchRequest> | undefined) => {
  const union = request?.requestUnion;
  return union?.$case === "createRequest" ? union.value : undefined;
};

async function take(events: AsyncIterator<WatchEvent>, count: number): Promise<string[]> {
  const seen: string[] = [];
  while (seen.length < count) {
    const next = await events.next();
    if (next.done) break;
    seen.push(`${next.value.kv.keyText}@${next.value.revision}`);
  }
  return seen;
}

test("resumes on a new stream without gaps or duplicates", async () => {
  const server = watchServer();
  const { client, close } = testClient(server.transport);
  const interruptions: unknown[] = [];
  const watcher = client.watch("a", { onInterrupted: (error) => interruptions.push(error) });
  const events = watcher[Symbol.asyncIterator]();
  const first = await server.stream(0);
  await first.written(1);
  first.respond(created(0, 10));
  await watcher.ready;
  first.respond(put(0, "a", 11));
  expect(await take(events, 1)).toEqual(["a@11"]);
  first.fail(new StatusError(Status.UNAVAILABLE, "gone"));
  const second = await server.stream(1);
  expect(createOf((await second.written(1))[0])?.startRevision).toBe(12);
  second.respond(created(0, 15));
  second.respond(put(0, "a", 11));
  second.respond(put(0, "a", 13));
  expect(await take(events, 1)).toEqual(["a@13"]);
  expect(interruptions).toHaveLength(1);
  await close();
});

test("resumes an idle watch from its creation or its last progress notification", async () => {
  const server = watchServer();
  const { client, close } = testClient(server.transport);
  const watcher = client.watch({ prefix: "a" });
  const first = await server.stream(0);
  await first.written(1);
  first.respond(created(0, 10));
  await watcher.ready;
  first.respond(WatchResponse.fromPartial({ watchId: -1, header: { revision: 30 } }));
  await new Promise((resolve) => setTimeout(resolve, 1));
  first.fail(new StatusError(Status.UNAVAILABLE, "gone"));
  const second = await server.stream(1);
  expect(createOf((await second.written(1))[0])?.startRevision).toBe(31);
  watcher.cancel();
  await close();
});

test.each([
  ["continues on a lagging member", 20, 1n, "a@21"],
  ["fails on a store that was rolled back", 12, 1n, "RolledBackError"],
  ["does not take the revision in a proxy's confirmation for the store's", 12, 0n, "a@21"],
])("%s", async (_, storeRevision, clusterId, outcome) => {
  const server = watchServer(storeRevision);
  const { client, close } = testClient(server.transport);
  const watcher = client.watch("a");
  const events = take(watcher[Symbol.asyncIterator](), 1).catch((error: Error) => [error.name]);
  const first = await server.stream(0);
  await first.written(1);
  first.respond(created(0, 20, clusterId));
  await watcher.ready;
  first.fail(new StatusError(Status.UNAVAILABLE, "gone"));
  const second = await server.stream(1);
  await Promise.race([second.written(1), events]);
  second.respond(created(0, 12));
  second.respond(put(0, "a", 21));
  expect(await events).toEqual([outcome]);
  await close();
});

test("stops checking for a rollback when the last watch is cancelled", async () => {
  const server = watchServer();
  const signals: (AbortSignal | undefined)[] = [];
  const { kv } = fakeTransport({
    kv: { range: (_, options) => new Promise(() => signals.push(options?.signal)) },
  });
  const { client, close } = testClient({ ...server.transport, kv });
  const watcher = client.watch("a");
  const first = await server.stream(0);
  await first.written(1);
  first.respond(created(0, 20));
  await watcher.ready;
  first.fail(new StatusError(Status.UNAVAILABLE, "gone"));
  await server.stream(1);
  watcher.cancel();
  await expect.poll(() => signals.map((signal) => signal?.aborted), patience).toEqual([true]);
  await close();
});

test("shares one stream between watches and routes each event to its own watch", async () => {
  const server = watchServer();
  const { client, close } = testClient(server.transport);
  const [a, b] = [client.watch("a"), client.watch("b")];
  const stream = await server.stream(0);
  await stream.written(2);
  stream.respond(created(0, 1));
  stream.respond(created(1, 1));
  stream.respond(put(1, "b", 2));
  stream.respond(put(0, "a", 3));
  expect(await take(b[Symbol.asyncIterator](), 1)).toEqual(["b@2"]);
  expect(await take(a[Symbol.asyncIterator](), 1)).toEqual(["a@3"]);
  expect(server.streams).toHaveLength(1);
  b.cancel();
  const requests = await stream.written(3);
  expect(requests[2]?.requestUnion).toEqual({ $case: "cancelRequest", value: { watchId: 1 } });
  await close();
});

test("throws a CompactedError when the server cancels the watch because of compaction", async () => {
  const server = watchServer();
  const { client, close } = testClient(server.transport);
  const watcher = client.watch("a", { startRevision: 3 });
  const events = watcher[Symbol.asyncIterator]();
  const stream = await server.stream(0);
  await stream.written(1);
  stream.respond(created(0, 50));
  stream.respond(
    WatchResponse.fromPartial({ watchId: 0, canceled: true, compactRevision: 20, header: {} }),
  );
  const failure = await events.next().catch((error: unknown) => error);
  expect(failure).toBeInstanceOf(CompactedError);
  expect(failure).toMatchObject({ reason: "compacted", compactRevision: 20 });
  await close();
});

test("fails a rejected watch with the server's reason and keeps the other watches", async () => {
  const server = watchServer();
  const { client, close } = testClient(server.transport);
  const refused = client.watch("secret");
  const fine = client.watch("a");
  const stream = await server.stream(0);
  await stream.written(2);
  stream.respond(
    WatchResponse.fromPartial({
      watchId: -1,
      created: true,
      canceled: true,
      cancelReason: "rpc error: code = PermissionDenied desc = etcdserver: permission denied",
    }),
  );
  stream.respond(created(0, 1));
  await expect(refused.ready).rejects.toMatchObject({ reason: "permissionDenied" });
  await fine.ready;
  await close();
});

test("pauses the watch for a slow reader and resumes it at the same revision", async () => {
  const server = watchServer();
  const { client, close } = testClient(server.transport);
  const other = client.watch("other");
  const watcher = client.watch("a", { startRevision: 1, bufferedEventsMax: 2 });
  const stream = await server.stream(0);
  await stream.written(2);
  stream.respond(created(0, 0));
  stream.respond(created(1, 0));
  for (let revision = 1; revision <= 5; revision++) stream.respond(put(1, "a", revision));
  const requests = await stream.written(3);
  expect(requests[2]?.requestUnion).toEqual({ $case: "cancelRequest", value: { watchId: 1 } });
  const events = watcher[Symbol.asyncIterator]();
  expect(await take(events, 3)).toEqual(["a@1", "a@2", "a@3"]);
  expect(createOf((await stream.written(4))[3])?.startRevision).toBe(4);
  stream.respond(created(2, 5));
  stream.respond(put(2, "a", 4));
  expect(await take(events, 1)).toEqual(["a@4"]);
  other.cancel();
  await close();
});

test.each(["cancel", "close"])(
  "a paused watch keeps the stream open, and the process alive, until %s",
  async (end) => {
    const server = watchServer();
    const { client, close } = testClient(server.transport);
    const watcher = client.watch("a", { startRevision: 1, bufferedEventsMax: 1 });
    const stream = await server.stream(0);
    await stream.written(1);
    stream.respond(created(0, 0));
    for (const revision of [1, 2]) stream.respond(put(0, "a", revision));
    await stream.written(2);
    expect(stream.ended).toBe(false);
    await (end === "cancel" ? watcher.cancel() : close());
    expect(stream.ended).toBe(true);
    expect(await take(watcher[Symbol.asyncIterator](), 2)).toEqual(["a@1", "a@2"]);
    await close();
  },
);

test("cancels the watch when the loop exits, and closes the stream with the last watch", async () => {
  const server = watchServer();
  const { client, close } = testClient(server.transport);
  const stream = server.stream(0).then(async (opened) => {
    await opened.written(1);
    opened.respond(created(0, 1));
    opened.respond(put(0, "a", 2));
    return opened;
  });
  for await (const _ of client.watch("a")) break;
  expect((await stream).ended).toBe(true);
  await close();
});

test("ends the loop with the signal's reason when the signal aborts", async () => {
  const server = watchServer();
  const { client, close } = testClient(server.transport);
  const abort = new AbortController();
  const next = client.watch("a", { signal: abort.signal })[Symbol.asyncIterator]().next();
  abort.abort(new Error("enough"));
  const failure = await next.catch((error: unknown) => error);
  expect(failure).toBeInstanceOf(PortalError);
  expect(failure).toMatchObject({ code: Status.CANCELLED, cause: { message: "enough" } });
  await close();
});

test("fails all watches after a permanent stream error", async () => {
  const server = watchServer();
  const { client, close } = testClient(server.transport);
  const watcher = client.watch("a");
  const stream = await server.stream(0);
  stream.fail(new StatusError(Status.UNIMPLEMENTED, "unknown service"));
  await expect(watcher[Symbol.asyncIterator]().next()).rejects.toMatchObject({
    reason: "unimplemented",
  });
  await close();
});

test("strips the namespace's prefix from event keys", async () => {
  const server = watchServer();
  const { client, close } = testClient(server.transport, { namespace: "app/" });
  const watcher = client.watch({ all: true });
  const stream = await server.stream(0);
  const request = createOf((await stream.written(1))[0]);
  expect(Buffer.from(request?.key as Uint8Array).toString()).toBe("app/");
  expect(Buffer.from(request?.rangeEnd as Uint8Array).toString()).toBe("app0");
  stream.respond(created(0, 1));
  stream.respond(put(0, "app/x", 2));
  expect(await take(watcher[Symbol.asyncIterator](), 1)).toEqual(["x@2"]);
  await close();
});
