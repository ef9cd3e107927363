import { expect, test, vi } from "vitest";
import { MemoryConnection } from "../../../io/net/memory-connection.ts";
import type { Connection, Network } from "../../../io/net/network.ts";
import { MemoryDisk } from "../../../io/testing/memory-disk.ts";
import type { WorkerMessage } from "../../shared/protocols/worker-messages.ts";
import { channelsIn } from "./worker-channel.ts";

test("ignores invalid messages, and closes overlong lines and excess connections", async () => {
  let accept: (connection: Connection) => void = () => undefined;
  const network: Network = {
    listen: async (_, onConnection) => {
      accept = onConnection;
      return { address: { path: "" }, close: async () => undefined } as never;
    },
    connect: () => Promise.reject(new Error("not here")),
  };
  const received: WorkerMessage[] = [];
  const open = channelsIn({ folder: "/c", secret: "s" }, { network, disk: new MemoryDisk(1) });
  const channel = await open({
    name: "web/0/7",
    onMessage: (message) => received.push(message),
  });
  const connect = () => {
    const [worker, agent] = MemoryConnection.pair();
    const onEnd = vi.fn();
    worker.handler = { onData() {}, onWritable() {}, onEnd, onClose() {} };
    accept(agent);
    return { worker, onEnd };
  };
  const first = connect();
  const long = { type: "progress", value: 0.5, text: "x".repeat(1_001) };
  const lines = ["{", "[]", '{"type":"stop"}', JSON.stringify(long), '{"type":"ready"}', ""];
  first.worker.write(Buffer.from(lines.join("\n")));
  await expect.poll(() => received).toEqual([{ type: "ready" }]);
  first.worker.write(Buffer.alloc(65_537, "x"));
  await expect.poll(() => first.onEnd).toHaveBeenCalled();

  const others = Array.from({ length: 65 }, connect);
  await expect.poll(() => others.at(-1)?.onEnd).toHaveBeenCalled();
  expect(others[0]?.onEnd).not.toHaveBeenCalled();
  expect(channel.path).toMatch(/^\/c\/[\w-]{22}$/);
  await channel.close();
});

test("of a flood of lines, only the first few and the last of each type are parsed", async () => {
  const [worker, agent] = MemoryConnection.pair();
  worker.handler = { onData() {}, onWritable() {}, onEnd() {}, onClose() {} };
  const listen: Network["listen"] = async (_, accept) => {
    accept(agent);
    return { close: async () => undefined } as never;
  };
  const dependencies = { network: { listen } as Network, disk: new MemoryDisk(1) };
  const received: WorkerMessage[] = [];
  const onMessage = (message: WorkerMessage) => void received.push(message);
  await channelsIn({ folder: "/c", secret: "s" }, dependencies)({ name: "web/0/7", onMessage });
  const flood = Array.from({ length: 500 }, (_, n) => `{"type":"progress","text":"${n}"}\n`).join(
    "",
  );
  worker.write(Buffer.from(`${flood}{"type":"ready"}\n${flood}{"type":"hear`));
  await expect.poll(() => received).toContainEqual({ type: "ready" });
  worker.write(Buffer.from('tbeat"}\n'));
  await expect.poll(() => received.at(-1)).toEqual({ type: "heartbeat" });
  expect(received.at(-2)).toEqual({ type: "progress", text: "499" });
  expect(received.length).toBeLessThan(20);
});
