// Generates linearizable reads of varying keys as raw HTTP/2 frames. h2load cannot do this, because
// it repeats one request. A full client would use more CPU than the server under test.
import assert from "node:assert/strict";
import { connect } from "node:net";

const Type = { data: 0, headers: 1, reset: 3, settings: 4, ping: 6, goAway: 7, windowUpdate: 8 };
const [ends, acknowledges, endsHeaders] = [1, 1, 4];
const fields = Object.entries({
  ":method": "POST",
  ":scheme": "http",
  ":path": "/etcdserverpb.KV/Range",
  ":authority": "localhost",
  "content-type": "application/grpc",
  te: "trailers",
});
const text = (word) => [word.length, ...Buffer.from(word)];
/**
 * The first request adds the fields to HPACK's dynamic table, and later requests refer to them by
 * index.
 */
const firstHeaders = fields.flatMap(([name, value]) => [0x40, ...text(name), ...text(value)]);
const laterHeaders = fields.map((_, at) => 0x80 + 61 + fields.length - at);

/**
 * Sends `count` reads and asserts that every response contains `value`. Keys must be shorter than
 * 126 bytes.
 */
export async function randomReads({ port, count, inFlight, nextKey, value }) {
  const socket = connect({ host: "127.0.0.1", port, noDelay: true });
  const out = [
    Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
    frame(Type.settings, 0, 0, []),
    frame(Type.windowUpdate, 0, 0, [0x70, 0, 0, 0]),
  ];
  let [sent, answered, right] = [0, 0, 0];
  const send = () => {
    for (; sent < Math.min(count, answered + inFlight); sent += 1) {
      const [stream, key] = [2 * sent + 1, nextKey()];
      out.push(frame(Type.headers, endsHeaders, stream, sent === 0 ? firstHeaders : laterHeaders));
      out.push(
        frame(Type.data, ends, stream, [0, 0, 0, 0, key.length + 2, 0x0a, key.length, ...key]),
      );
    }
    socket.write(Buffer.concat(out.splice(0)));
  };
  send();
  let rest = Buffer.alloc(0);
  for await (const chunk of socket) {
    rest = Buffer.concat([rest, chunk]);
    while (rest.length >= 9 && rest.length >= 9 + rest.readUIntBE(0, 3)) {
      const [type, flags, body] = [rest[3], rest[4], rest.subarray(9, 9 + rest.readUIntBE(0, 3))];
      rest = rest.subarray(9 + body.length);
      assert.ok(
        type !== Type.reset && type !== Type.goAway,
        "the server rejected a read with RST_STREAM or GOAWAY",
      );
      if (type === Type.data && body.includes(value)) right += 1;
      if (type === Type.headers && flags & ends) answered += 1;
      if (type === Type.ping && flags === 0) out.push(frame(type, acknowledges, 0, body));
      if (type === Type.settings && flags === 0) out.push(frame(type, acknowledges, 0, []));
    }
    if (answered === count) break;
    send();
  }
  assert.equal(right, count);
}

function frame(type, flags, stream, body) {
  const bytes = Buffer.allocUnsafe(9 + body.length);
  bytes.writeUInt32BE(body.length * 256 + type);
  bytes[4] = flags;
  bytes.writeUInt32BE(stream, 5);
  bytes.set(body, 9);
  return bytes;
}
