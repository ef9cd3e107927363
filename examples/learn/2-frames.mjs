// 2. A frame states its length, so the receiver can recover the message boundaries.
//
//   node examples/learn/2-frames.mjs

/** Encodes | type 4 B | length 4 B | payload |. The numbers are big-endian. */
function encode(type, text) {
  const payload = Buffer.from(text);
  const head = Buffer.alloc(8);
  head.writeUInt32BE(type, 0);
  head.writeUInt32BE(payload.length, 4);
  return Buffer.concat([head, payload]);
}

/** Buffers the incoming chunks, and yields each frame as soon as it is complete. */
function* decode(chunks) {
  let bytes = Buffer.alloc(0);
  for (const chunk of chunks) {
    bytes = Buffer.concat([bytes, chunk]);
    while (bytes.length >= 8) {
      const end = 8 + bytes.readUInt32BE(4);
      if (bytes.length < end) break; // the frame is incomplete
      yield { type: bytes.readUInt32BE(0), text: bytes.toString("utf8", 8, end) };
      bytes = bytes.subarray(end);
    }
  }
}

const stream = Buffer.concat([encode(1, "one"), encode(1, "two"), encode(2, "three")]);
console.log(stream.toString("hex").replace(/.{8}/g, "$& "));

// The decoder yields the same frames however the stream is split.
for (const size of [1, 10, 1000]) {
  const chunks = [];
  for (let at = 0; at < stream.length; at += size) chunks.push(stream.subarray(at, at + size));
  const texts = [...decode(chunks)].map(({ type, text }) => `${type}:${text}`);
  console.log(`split into ${chunks.length}:`.padEnd(14), texts.join(" "));
}
