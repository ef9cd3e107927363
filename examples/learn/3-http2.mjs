// 3. HTTP/2 also uses frames. This program writes two requests by hand and prints each frame that
// the server sends.
//
//   node examples/learn/3-http2.mjs
import { connect } from "node:net";
import { Portal } from "portal-kv";

const names = ["DATA", "HEADERS", "PRIORITY", "RST_STREAM", "SETTINGS", "PUSH_PROMISE", "PING"];
names.push("GOAWAY", "WINDOW_UPDATE", "CONTINUATION");

/** | length 3 B | type 1 B | flags 1 B | stream 4 B | payload | */
function frame(type, flags, stream, payload = Buffer.alloc(0)) {
  const head = Buffer.alloc(9);
  head.writeUIntBE(payload.length, 0, 3);
  head[3] = names.indexOf(type);
  head[4] = flags;
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, payload]);
}

/** Encodes headers with HPACK: 0x82 means ":method: GET", and 0x04 precedes a ":path" value. */
function get(path) {
  const text = (value) => [value.length, ...Buffer.from(value)];
  return Buffer.from([0x82, 0x86, 0x04, ...text(path), 0x01, ...text("localhost")]);
}

const portal = await Portal.start({ memory: true });
const socket = connect(new URL(portal.endpoints[0]).port, "127.0.0.1");
const endStream = 0x1;
const endHeaders = 0x4;
socket.write("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"); // the HTTP/2 connection preface
socket.write(frame("SETTINGS", 0, 0));
socket.write(frame("HEADERS", endStream | endHeaders, 1, get("/health")));
socket.write(frame("HEADERS", endStream | endHeaders, 3, get("/version"))); // sent without waiting

let bytes = Buffer.alloc(0);
let waitingFor = 2;
for await (const chunk of socket) {
  bytes = Buffer.concat([bytes, chunk]);
  while (bytes.length >= 9 && bytes.length >= 9 + bytes.readUIntBE(0, 3)) {
    const end = 9 + bytes.readUIntBE(0, 3);
    const [type, flags, stream] = [names[bytes[3]], bytes[4], bytes.readUInt32BE(5)];
    const text = describe(type, bytes.subarray(9, end));
    console.log(`stream ${stream}  ${type.padEnd(13)}  ${text}`.trimEnd());
    if (stream > 0 && flags & endStream) waitingFor--;
    bytes = bytes.subarray(end);
  }
  if (waitingFor === 0) break;
}
await portal.close();

function describe(type, payload) {
  if (type === "DATA") return payload.toString().trim();
  return type === "HEADERS" && payload[0] === 0x88 ? ":status: 200 ..." : "";
}
