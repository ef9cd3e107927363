import fc from "fast-check";
import { expect, onTestFinished, test, vi } from "vitest";
import { Status } from "../../../base/status.ts";
import type { HttpReply } from "../../../rpc/http2/http-handler.ts";
import { TxnResponse, WatchResponse } from "../../../wire/generated/rpc.ts";
import { JsonReply, Replies } from "./json-reply.ts";
import { stepBytes } from "./json-scan.ts";
import { chunkBytes, JsonStream } from "./json-stream.ts";
import { JsonRequests } from "./json-to-message.ts";
import { jsonOfMessage } from "./message-to-json.ts";
import { type Route, routes } from "./routes.ts";

const route = routes.get("/v3/kv/txn") as Route;

/** Returns a TxnResponse with one range for each list, whose values have the given sizes. */
function responseOf(sizes: number[][]): Buffer {
  const responses = sizes.map((list) => {
    const kvs = list.map((size) => ({ value: Buffer.alloc(size, size), lease: BigInt(-size) }));
    return { response: { $case: "responseRange" as const, value: { kvs, count: kvs.length } } };
  });
  return Buffer.from(TxnResponse.encode(TxnResponse.fromPartial({ responses })).finish());
}

const long = responseOf([Array(5000).fill(200)]);

/** Starts a long response to a client that reads nothing until `read` is called. */
function slowReader(all: Replies) {
  const sent: (string | number)[] = [];
  let read = () => {};
  const reading = new Promise<void>((resolve) => {
    read = resolve;
  });
  const reply: HttpReply = {
    send: () => sent.push("cut"),
    head: () => {},
    write: (chunk) => {
      sent.push(chunk.length);
      return reading;
    },
    end: () => sent.push("end"),
  };
  const answer = new JsonReply(route, reply, {}, all);
  answer.onMessage(long, 0, long.length);
  return { answer, sent, read };
}

test("produces the same JSON however the input is split", () => {
  const list = fc.array(fc.oneof(fc.nat(3), fc.nat(2 * chunkBytes)), { maxLength: 4 });
  const cuts = fc.infiniteStream(fc.oneof(fc.nat(9), fc.nat(chunkBytes)));
  const holds = fc.property(fc.array(list, { maxLength: 3 }), cuts, (sizes, lengths) => {
    const message = responseOf(sizes);
    const header = Buffer.alloc(5);
    header.writeUInt32BE(message.length, 1);
    const bytes = Buffer.concat([header, message, header, message]);
    const stream = new JsonStream(route.response, ["<", ">"]);
    let text = "";
    for (let at = 0, end = 0; at < bytes.length; at = end) {
      end = Math.min(bytes.length, at + lengths.next().value);
      stream.add(bytes, at, end);
      for (let piece = stream.next(); piece !== ""; piece = stream.next()) text += piece;
    }
    return text === `<${jsonOfMessage(route.response, message, 0, message.length)}>`.repeat(2);
  });
  fc.assert(holds, { seed: 1 });
});

test("converts a long response in small chunks and counts it as unread until it is sent", async () => {
  const all = new Replies();
  const { answer, sent, read } = slowReader(all);
  answer.onEnd(Status.OK, "");
  await expect.poll(() => sent.length).toBe(1);
  expect(all.unreadBytes).toBeGreaterThan(long.length);
  read();
  await expect.poll(() => sent.at(-1)).toBe("end");
  expect(Math.max(...(sent.slice(0, -1) as number[]))).toBeLessThan(2 * chunkBytes);
  expect(all.unreadBytes).toBe(0);
});

test("aborts the response when the call fails midway", async () => {
  const { answer, sent, read } = slowReader(new Replies());
  answer.onEnd(Status.OUT_OF_RANGE, "compacted");
  read();
  await answer.written;
  expect(sent).toEqual(["cut"]);
});

test("refuses calls while too much is unread, and disconnects stalled clients", async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  onTestFinished(() => void vi.useRealTimers());
  const all = new Replies();
  const readers = Array.from({ length: 300 }, () => slowReader(all));
  expect(all.isFull).toBe(true);
  vi.advanceTimersByTime(60_000);
  expect(readers.every(({ sent }) => sent.at(-1) === "cut")).toBe(true);
  await Promise.all(readers.map(({ answer }) => answer.written));
  expect(all.unreadBytes).toBe(0);
});

test.each(["success", "unknown"])("parses a long list in the field %s incrementally", (name) => {
  const body = Buffer.from(JSON.stringify({ [name]: Array(60_000).fill({}) }));
  const steps = [...new JsonRequests(route.request, body).next()];
  // The body is traversed twice: once to find its end and once to encode it.
  expect(steps.length).toBeGreaterThanOrEqual(2 * Math.floor(body.length / stepBytes));
});

test("aborts a stream that ends in the middle of a message", async () => {
  const calls: string[] = [];
  const reply: HttpReply = {
    send: () => calls.push("cut"),
    head: () => {},
    write: async () => {},
    end: () => calls.push("end"),
  };
  const answer = new JsonReply(routes.get("/v3/watch") as Route, reply, {}, new Replies());
  answer.onFrames(Buffer.from([0, 0, 0, 1, 0]), 0, 5);
  answer.onEnd(Status.INTERNAL, "the call was reset");
  await expect.poll(() => calls).toEqual(["cut"]);
});

/** Starts a watch response, and returns the chunks that are written to its client. */
function watchReply(all: Replies) {
  const chunks: string[] = [];
  const reply: HttpReply = {
    send: () => chunks.push("cut"),
    head: () => {},
    write: async (chunk) => void chunks.push(String(chunk)),
    end: () => chunks.push("end"),
  };
  const answer = new JsonReply(routes.get("/v3/watch") as Route, reply, {}, all);
  const send = (...sizes: number[]) => {
    const events = sizes.map((size) => ({ kv: { value: Buffer.alloc(size, "\n") } }));
    const bytes = Buffer.from(WatchResponse.encode(WatchResponse.fromPartial({ events })).finish());
    answer.onMessage(bytes, 0, bytes.length);
  };
  return { answer, chunks, send };
}

const manyEvents: number[] = Array(500).fill(300);

test("writes each message of a stream, and its error, as one chunk", async () => {
  const all = new Replies();
  const { answer, chunks, send } = watchReply(all);
  const messages = [[1], [2], manyEvents, [3], [10 * chunkBytes], [], [4]];
  for (const sizes of messages) send(...sizes);
  answer.onEnd(Status.UNAVAILABLE, "two\nlines");
  await expect.poll(() => chunks.at(-1)).toBe("end");
  const parsed = chunks.slice(0, -1).map((chunk) => JSON.parse(chunk));
  expect(parsed.pop()).toMatchObject({ error: { message: "two\nlines" } });
  expect(parsed.map(({ result }) => result.events?.length ?? 0)).toEqual(
    messages.map(({ length }) => length),
  );
  expect(all.heldBytes).toBe(0);
});

test("splits a message while the gateway holds too much, but never joins two", async () => {
  const all = new Replies();
  all.heldBytes = 2 ** 30;
  const { answer, chunks, send } = watchReply(all);
  for (const sizes of [manyEvents, [1], [2]]) send(...sizes);
  await answer.written;
  expect(chunks.length).toBeGreaterThan(3);
  expect(chunks.filter((chunk) => chunk.slice(0, -1).includes("\n"))).toEqual([]);
  expect(
    chunks
      .join("")
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line)),
  ).toHaveLength(3);
});

test("releases a partly converted message when the client disconnects", async () => {
  const all = new Replies();
  const { answer } = watchReply(all);
  answer.onFrames(Buffer.from([0, 0, 0, 1, 0]), 0, 5);
  await answer.written;
  expect(all.heldBytes).toBeGreaterThan(0);
  answer.abandon();
  expect(all.heldBytes).toBe(0);
});
