import { once } from "node:events";
import net from "node:net";
import { expect, test } from "vitest";
import { writeNow } from "./write-now.ts";

test("keeps the order of the bytes when the socket's buffer fills up", async () => {
  const server = net.createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const writer = net.connect((server.address() as net.AddressInfo).port, "127.0.0.1");
  expect(writeNow(writer, Buffer.of(1))).toBe(0);
  const [[reader]] = await Promise.all([once(server, "connection"), once(writer, "connect")]);
  const parts = Array.from({ length: 64 }, (_, i) => Buffer.alloc(300_000, i));
  const counts = parts.map((part) => {
    const count = writeNow(writer, part);
    if (count < part.length) writer.write(part.subarray(count));
    return count;
  });
  writer.end();
  const received = Buffer.concat(await (reader as net.Socket).toArray());
  server.close();
  expect(received.equals(Buffer.concat(parts))).toBe(true);
  // This fails if a new version of Node hides the descriptor, which would only cost CPU time.
  expect((counts[0] as number) > 0).toBe(process.platform !== "win32");
  expect(writeNow(writer.destroy(), Buffer.of(1))).toBe(0);
});
