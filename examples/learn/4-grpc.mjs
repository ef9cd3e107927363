// 4. A gRPC call is an HTTP/2 POST with a protobuf body. This program encodes a Put by hand and
// prints the reply.
//
//   node examples/learn/4-grpc.mjs
import { once } from "node:events";
import { connect } from "node:http2";
import { Portal } from "portal-kv";

/** Encodes a protobuf field: a tag (field number and wire type 2), the length and the bytes. */
function field(number, text) {
  return Buffer.concat([Buffer.from([(number << 3) | 2, text.length]), Buffer.from(text)]);
}

/** Adds gRPC's own framing: | compressed 1 B | length 4 B | message |. */
function envelope(message) {
  const head = Buffer.alloc(5);
  head.writeUInt32BE(message.length, 1);
  return Buffer.concat([head, message]);
}

const portal = await Portal.start({ memory: true });
const session = connect(portal.endpoints[0]);
const call = session.request({
  ":method": "POST",
  ":path": "/etcdserverpb.KV/Put", // package.Service/Method
  "content-type": "application/grpc",
  te: "trailers",
});
const request = envelope(Buffer.concat([field(1, "greeting"), field(2, "hello")]));
console.log("request", request.toString("hex"));
const trailers = once(call, "trailers"); // the status follows the reply
call.end(request);

const reply = Buffer.concat(await call.toArray());
console.log("reply  ", reply.toString("hex"));
console.log("status ", (await trailers)[0]["grpc-status"]);
session.close();

// Portal's client reads the key over the same protocol.
const { text, modRevision } = await portal.client.get("greeting");
console.log(`greeting is ${text}, written at revision ${modRevision}`);
await portal.close();
