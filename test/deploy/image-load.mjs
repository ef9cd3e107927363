// Writes large values and many small ones to the member at the given endpoint.
//
//     node image-load.mjs ENDPOINT MEBIBYTES
import { randomBytes } from "node:crypto";
import { Client } from "../../dist/src/index.js";

const [endpoints, mebibytes] = process.argv.slice(2);
const client = new Client({ endpoints, timeoutMs: 60_000 });
const large = randomBytes(256 * 1024);

async function write(prefix, count, value, concurrency) {
  let next = 0;
  const writer = async () => {
    while (next < count) await client.put(`${prefix}${next++}`, value);
  };
  await Promise.all(Array.from({ length: concurrency }, writer));
}

await Promise.all([
  write("large/", 4 * Number(mebibytes), large, 8),
  write("small/", 50 * Number(mebibytes), large.subarray(0, 256), 100),
]);
await client.close();
