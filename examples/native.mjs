// Writes and reads a key over the native protocol, which sends protobuf messages in TCP frames.
//
//   node examples/native.mjs [address]        default 127.0.0.1:2378
import { NativeClient } from "portal-kv";

const address = process.argv[2] ?? "127.0.0.1:2378";
const client = await NativeClient.connect({ address, timeoutMs: 10_000 });
try {
  await client.set("example/colour", "green");
  console.log(`colour: ${(await client.get("example/colour")).value}`);
} finally {
  await client.close();
}
