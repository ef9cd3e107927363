import fc from "fast-check";
import { expect, test } from "vitest";
import { scaled } from "../../../../test/support/length.ts";
import { writeUint64 } from "../../../base/bytes.ts";
import { Random } from "../../../base/random.ts";
import { type Message, MessageType } from "../../raft/message.ts";
import type { Entry } from "../../raft/types.ts";
import { entrySize } from "../message-codec.ts";
import { aMessage, anyMessage, plain } from "../testing/any-message.ts";
import { capturedAppStream, capturedMessageStream } from "../testing/captured-streams.ts";
import { StreamDecoder } from "./stream-decoder.ts";
import { createStreamEncoder, frameBound, type StreamKind } from "./stream-encoder.ts";

const maxMessageBytes = 1 << 20;

function decoder(kind: StreamKind): StreamDecoder {
  return new StreamDecoder({ kind, localId: 2n, peerId: 1n, maxMessageBytes });
}

/** Decodes `bytes` in chunks, cycling through `sizes`. */
function decode(kind: StreamKind, bytes: Buffer, sizes: readonly number[]): Message[] {
  const messages: Message[] = [];
  const reader = decoder(kind);
  for (let at = 0, i = 0; at < bytes.length; i++) {
    const size = sizes[i % sizes.length] as number;
    reader.push(bytes.subarray(at, at + size), messages);
    at += size;
  }
  return messages;
}

function encode(kind: StreamKind, messages: readonly Message[], perCall = 3): Buffer {
  const encoder = createStreamEncoder(kind);
  const parts: Buffer[] = [];
  for (let from = 0; from < messages.length; from += perCall) {
    const to = Math.min(from + perCall, messages.length);
    const bound = messages.slice(from, to).reduce((sum, one) => sum + frameBound(one), 0);
    parts.push(contentOf(encoder.encode(messages, from, to, bound)));
    if (from % 2 === 0) parts.push(contentOf(encoder.heartbeat));
  }
  return Buffer.concat(parts);
}

/** Checks the framing of an HTTP chunk and returns its payload. */
function contentOf(chunk: Buffer): Buffer {
  const content = chunk.subarray(10, -2);
  expect(chunk.toString("latin1", 0, 10)).toBe(
    `${content.length.toString(16).padStart(8, "0")}\r\n`,
  );
  expect(chunk.toString("latin1", chunk.length - 2)).toBe("\r\n");
  return content;
}

function entriesFrom(index: number, count: number, term: number): Entry[] {
  return Array.from({ length: count }, (_, i) => {
    return { term, index: index + 1 + i, type: 0, data: Buffer.alloc((i * 37) % 300, i) };
  });
}

/**
 * Generates appends as a leader sends them: mostly consecutive, with occasional term changes and
 * earlier indexes.
 */
function appends(seed: number, count: number): Message[] {
  const random = new Random(seed);
  const messages: Message[] = [];
  let index = 0;
  let term = 1;
  let logTerm = 0;
  for (let i = 0; i < count; i++) {
    if (random.chance(0.05)) term++;
    if (random.chance(0.1)) index = random.below(index + 1);
    const entries = entriesFrom(index, random.below(4), term);
    const fields = { from: 1n, to: 2n, term, logTerm, index, entries, commit: random.below(500) };
    messages.push(aMessage({ type: MessageType.app, ...fields }));
    index += entries.length;
    logTerm = entries.length > 0 || random.chance(0.5) ? term : logTerm;
  }
  return messages;
}

test("decodes etcd's message stream at any chunk size and re-encodes it identically", () => {
  const messages = decode("message", capturedMessageStream, [capturedMessageStream.length]);
  expect(messages.map(({ type }) => type)).toEqual([
    MessageType.preVote,
    MessageType.vote,
    ...Array(9).fill(MessageType.heartbeat),
  ]);
  expect(encode("message", messages, 20).subarray(0, -10)).toEqual(capturedMessageStream);
  for (const sizes of [[1], [2, 5, 9], [100]]) {
    expect(decode("message", capturedMessageStream, sizes).map(plain)).toEqual(messages.map(plain));
  }
});

test("decodes etcd's msgapp stream and re-encodes it to the same messages", () => {
  const messages = decode("msgapp", capturedAppStream, [capturedAppStream.length]);
  const entries = messages.flatMap((message) => message.entries);
  const last = Math.max(...entries.map(({ index }) => index));
  expect(new Set(entries.map(({ index }) => index)).size).toBe(last);
  expect(entries.some(({ data }) => Buffer.from(data).includes("value-39"))).toBe(true);
  for (const sizes of [[1], [3, 50, 700], [1000]]) {
    expect(decode("msgapp", capturedAppStream, sizes).map(plain)).toEqual(messages.map(plain));
  }
  // etcd writes explicit zeros in its first append, and Portal omits them. All other bytes are
  // identical.
  const again = encode("msgapp", messages, 1000).subarray(0, -1);
  expect(again.length).toBe(capturedAppStream.length - 4);
  expect(again.subarray(-3400)).toEqual(capturedAppStream.subarray(-3400));
  expect(decode("msgapp", again, [99]).map(plain)).toEqual(messages.map(plain));
});

test("messages survive a round trip at any chunk size", () => {
  fc.assert(
    fc.property(
      fc.array(anyMessage, { maxLength: 8 }),
      fc.array(fc.integer({ min: 1, max: 5000 }), { minLength: 1, maxLength: 5 }),
      (some, sizes) => {
        // A heartbeat without a sender could be taken for a link heartbeat, which the decoder
        // skips.
        const messages = some.map((one) => ({ ...one, from: one.from || 1n }));
        const bytes = encode("message", messages);
        expect(decode("message", bytes, sizes).map(plain)).toEqual(messages.map(plain));
      },
    ),
    { numRuns: scaled(100), seed: 1 },
  );
});

test("appends survive a round trip, and consecutive ones use compact frames", () => {
  for (let seed = 1; seed <= 40; seed++) {
    const messages = appends(seed, 60);
    const bytes = encode("msgapp", messages, 1 + (seed % 7));
    const sizes = [1 + ((seed * 7919) % 4000), 1 + ((seed * 31) % 50)];
    expect(decode("msgapp", bytes, sizes).map(plain)).toEqual(messages.map(plain));
  }
  const steady = Array.from({ length: 20 }, (_, i) =>
    aMessage({
      type: MessageType.app,
      from: 1n,
      to: 2n,
      term: 5,
      logTerm: 5,
      index: 100 + i,
      entries: entriesFrom(100 + i, 1, 5),
      commit: 100,
    }),
  );
  const [first, ...rest] = steady.map(
    (_, i) => encode("msgapp", steady.slice(0, i + 1), 100).length,
  );
  const entryBytes = (i: number): number => entrySize(steady[i]?.entries[0] as Entry);
  // The 25 bytes are the frame type, entry count, entry length and commit index.
  rest.forEach((size, i) => {
    expect(size - (rest[i - 1] ?? first ?? 0)).toBe(25 + entryBytes(i + 1));
  });
});

test("rejects an oversized length or unknown frame type before buffering data", () => {
  const length = Buffer.alloc(9);
  writeUint64(length, 1, maxMessageBytes + 1);
  for (const [kind, head] of [
    ["message", length.subarray(1)],
    ["msgapp", Buffer.from([2, ...length.subarray(1)])],
    ["msgapp", Buffer.from([1, ...length.subarray(1)])],
    ["msgapp", Buffer.from([1, 0, 0, 0, 0, 0, 0, 0, 1, ...length.subarray(1)])],
    ["msgapp", Buffer.from([3])],
    ["message", Buffer.alloc(8, 0xff)],
  ] as const) {
    expect(() => decode(kind, head, [head.length])).toThrow("malformed stream");
  }
});

test("rejects entries that are not consecutive", () => {
  const messages = appends(3, 1);
  const wrong = aMessage({ ...messages[0], type: MessageType.app, term: 1, logTerm: 1, index: 7 });
  const skipped = { ...wrong, entries: entriesFrom(8, 1, 1) };
  const bytes = encode("msgapp", [{ ...wrong, entries: [] }, skipped], 10);
  expect(() => decode("msgapp", bytes, [100])).toThrow("expected entry 8, found entry 9");
});

test("corrupt input throws only StatusError", () => {
  fc.assert(
    fc.property(fc.nat(), fc.uint8Array({ maxLength: 12 }), fc.boolean(), (seed, noise, isApp) => {
      const kind = isApp ? "msgapp" : "message";
      const bytes = encode(kind, appends(seed % 50, 12));
      noise.forEach((byte, i) => {
        bytes[(seed + i * 613) % bytes.length] = byte;
      });
      try {
        decode(kind, bytes, [1 + (seed % 977)]);
      } catch (error) {
        expect((error as Error).name).toBe("StatusError");
      }
    }),
    { numRuns: scaled(600), seed: 2 },
  );
});
