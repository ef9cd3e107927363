// Request bodies for h2load, each a gRPC message (a 5-byte prefix and a protobuf message). The
// fields are encoded directly here, so that the load does not depend on the code under test.

const value = Buffer.alloc(256, "v");

function varint(number) {
  const bytes = [];
  let rest = number;
  while (rest > 127) {
    bytes.push((rest & 127) | 128);
    rest >>>= 7;
  }
  bytes.push(rest);
  return Buffer.from(bytes);
}

function bytesField(field, content) {
  const body = Buffer.from(content);
  return Buffer.concat([varint((field << 3) | 2), varint(body.length), body]);
}

function grpcMessage(message) {
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE(message.length, 1);
  return Buffer.concat([prefix, message]);
}

const put = (key) => Buffer.concat([bytesField(1, key), bytesField(2, value)]);

export const requestsFor = (key) => ({
  put: { path: "/etcdserverpb.KV/Put", body: grpcMessage(put(key)) },
  linearizableRange: { path: "/etcdserverpb.KV/Range", body: grpcMessage(bytesField(1, key)) },
});

export const requests = requestsFor("bench-key");
