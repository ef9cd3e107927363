import { createServer } from "node:http";
import { Duplex } from "node:stream";
import fc from "fast-check";
import { expect, test } from "vitest";
import { fuzzing, fuzzTimeoutMs } from "../../../../test/fuzz/runs.ts";
import { settle } from "../../../io/testing/manual-clock.ts";
import { MessageReader } from "./message-reader.ts";

const get = "GET / HTTP/1.1\r\nHost: a\r\n\r\n";
const post = (fields: string, body = "") =>
  `POST / HTTP/1.1\r\nHost: a\r\n${fields}\r\n\r\n${body}`;
const chunked = (body: string) => post("Transfer-Encoding: chunked", body);
const valid = [
  get,
  `\r\n${get}`,
  post("content-length:27", get),
  post("Content-Length: \t003 ", "abc"),
  chunked("5;x=y\r\n0\r\n\r\n\r\n0\r\nTrailer: 1\r\n\r\n"),
  chunked("0000000A\r\n0123456789\r\n1\r\nx\r\n0\r\n\r\n"),
];

/** Describes the complete requests in a text that arrives in pieces of `size` bytes. */
function read(text: string, size: number) {
  const reader = new MessageReader("request");
  const requests: string[] = [];
  let current = "";
  for (let start = 0; start < text.length; start += size) {
    const chunk = Buffer.from(text.slice(start, start + size), "latin1");
    for (let at = 0; at < chunk.length; at = reader.offset) {
      const part = reader.read(chunk, at);
      if (typeof part === "number") return { requests, end: part };
      if (Buffer.isBuffer(part)) current += part.toString("latin1");
      else if (typeof part === "object") {
        current = `${part.method} ${part.target} ${part.fields.map(({ name }) => name)} `;
        reader.expectBody(part.length ?? 0);
      }
      if (part !== undefined && reader.isBetween) requests.push(current);
    }
  }
  return { requests, end: reader.isBetween ? "between" : "within" };
}

test.each(valid)("a message is complete exactly after its last byte: %j", (text) => {
  for (const size of [1, 2, 7, 1_000]) {
    expect(read(text.slice(0, -1), size)).toEqual({ requests: [], end: "within" });
    expect(read(text + text, size)).toMatchObject({ requests: { length: 2 }, end: "between" });
  }
});

test.each([
  ...[
    "1\r\nContent-Length: 1",
    "1, 1",
    "+1",
    "-1",
    "0x1",
    "1e1",
    "1 1",
    "",
    "1\xa0",
    "9".repeat(16),
  ]
    .map((value) => `Content-Length: ${value}`)
    .map((field) => post(field)),
  ...["xchunked", "gzip, chunked", "chunked, chunked", "identity", "chunked\xa0", "\vchunked", ""]
    .map((value) => `Transfer-Encoding: ${value}`)
    .map((field) => post(field)),
  ...["Content-Length : 1", " Content-Length: 1", "A: b\r\n c", "A: b\rC: d", "A: b\nC: d"]
    .concat("A: \0", ": b", "A", "Transfer-Encoding: chunked\r\nContent-Length: 0")
    .map((field) => post(field)),
  ...["1\nx", "1\r\nxy\r\n", "1\r\nx\n", " 1\r\n", "0x1\r\n", "-0\r\n", "1;a\rb\r\n", "\r\n"]
    .concat("10000000000000001\r\n", "0\r\nGET / HTTP/1.1\r\n", "0\r\n\n")
    .map(chunked),
  ...["GET  / HTTP/1.1\r\n", "GET /\t HTTP/1.1\r\n", "GET / HTTP/1.1\n", "GET / HTTP/1.2\r\n"],
])("rejects %j", (text) => {
  for (const size of [1, 1_000]) expect(read(text, size)).toEqual({ requests: [], end: 400 });
});

test.each([
  ["a line", `GET /${"a".repeat(70_000)}`],
  ["a head", post("A: b\r\n".repeat(12_000))],
  ["empty lines", "\r\n".repeat(40_000)],
  ["a chunk extension", chunked(`1;${"a".repeat(70_000)}`)],
  ["trailers", chunked(`0\r\n${"A: b\r\n".repeat(12_000)}`)],
])("limits the size of %s", (_, text) => {
  expect(read(text, 1_000).end).toBe(431);
});

/** Like `read`, with node:http. The result ends at its first error. */
async function readWithNode(text: string) {
  const requests: string[] = [];
  let error: string | undefined;
  const server = createServer({ requireHostHeader: false }, (sent) => {
    const names = sent.rawHeaders.filter((_, at) => at % 2 === 0);
    let current = `${sent.method} ${sent.url} ${names.join().toLowerCase()} `;
    const index = requests.push("incomplete") - 1;
    sent.on("data", (chunk) => {
      current += chunk.toString("latin1");
    });
    sent.on("end", () => {
      requests[index] = current;
    });
  });
  server.on("clientError", ({ code }: NodeJS.ErrnoException) => {
    error = code;
  });
  const socket = new Duplex({ read() {}, write: (_chunk, _encoding, done) => done() });
  server.emit("connection", socket);
  socket.push(Buffer.from(text, "latin1"));
  await settle();
  return { requests: requests.filter((one) => one !== "incomplete"), error };
}

const fragment = fc.constantFrom(
  ...' \t\r\n\0\v\x7f\x85\xa0:;,"+-019aFx',
  ...["", "\r\n", "\r\n\r\n", "0\r\n\r\n", "chunked"],
  ...["Content-Length: 3\r\n", "Transfer-Encoding: chunked\r\n"],
);
const edit = fc.tuple(fc.nat(999), fc.nat(2), fragment);

test(
  "never finds other requests than node:http does, however the bytes are split",
  async () => {
    const messages = fc.array(fc.constantFrom(...valid), { minLength: 1, maxLength: 3 });
    const edits = fc.array(edit, { maxLength: 3 });
    const size = fc.integer({ min: 1, max: 40 });
    const property = fc.asyncProperty(messages, edits, size, async (parts, changes, bytes) => {
      let text = parts.join("");
      for (const [place, removed, added] of changes) {
        const at = place % text.length;
        text = text.slice(0, at) + added + text.slice(at + removed);
      }
      const ours = read(text, text.length || 1);
      expect(read(text, bytes)).toEqual(ours);
      const node = await readWithNode(text);
      // Either parser may stop at something that the other accepts. Until then they must agree.
      const common = Math.min(ours.requests.length, node.requests.length);
      expect(ours.requests.slice(0, common)).toEqual(node.requests.slice(0, common));
      if (ours.requests.length < node.requests.length)
        expect(ours.end, JSON.stringify(text)).toBe(400);
      // node:http knows a fixed list of methods and checks the syntax of URLs and chunk extensions.
      // It also refuses a tab after a length, and a length in a trailer. Neither reaches an instance.
      const isRewritten = /\t *\r\n|\n0+\r\n(?:.+\r\n)*(?:content-l|transfer-e)/i.test(text);
      if (ours.requests.length > node.requests.length && !isRewritten)
        expect(node.error, JSON.stringify(text)).toMatch(
          /^HPE_(INVALID_(METHOD|URL|CONSTANT|CHUNK_SIZE)|STRICT)$/,
        );
    });
    await fc.assert(property, fuzzing(1_000));
  },
  fuzzTimeoutMs,
);
