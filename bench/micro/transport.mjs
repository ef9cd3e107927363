// Measures the throughput and latency of unary echo calls over each transport of the service
// toolkit. The client and the server both run in this process, so each figure includes both. Run
// `npm run build` first.
//
//     node bench/micro/transport.mjs [SECONDS] [TRANSPORT]

import { GrpcTransport } from "../../dist/src/micro/transport/grpc-transport.js";
import { HttpTransport } from "../../dist/src/micro/transport/http-transport.js";
import { MemoryTransport } from "../../dist/src/micro/transport/memory-transport.js";
import { TcpTransport } from "../../dist/src/micro/transport/tcp-transport.js";

const [, , secondsText = "2", only = ""] = process.argv;
const seconds = Number(secondsText);
const body = Buffer.alloc(100, 7);
const head = {
  service: "bench.Echo",
  endpoint: "echo",
  contentType: "application/protobuf",
  headers: {},
  timeoutMs: 30_000,
};
const echo = {
  kindOf: () => "unary",
  call: async (_head, request) => ({ headers: {}, body: request }),
  open: async () => undefined,
};

async function measure(transport, callers) {
  const listener = await transport.listen("127.0.0.1:0", echo);
  const connection = transport.dial(listener.address);
  let calls = 0;
  const run = async (ms) => {
    const endMs = performance.now() + ms;
    const caller = async () => {
      for (; performance.now() < endMs; calls++) await connection.call(head, body);
    };
    await Promise.all(Array.from({ length: callers }, caller));
  };
  await run(500);
  calls = 0;
  const { user, system } = process.cpuUsage();
  const startMs = performance.now();
  await run(seconds * 1_000);
  const elapsedMs = performance.now() - startMs;
  const used = process.cpuUsage();
  const cpuUs = (used.user + used.system - user - system) / calls;
  await connection.close();
  await listener.close();
  const rate = Math.round((calls / elapsedMs) * 1_000).toLocaleString("en");
  return `${rate}/s, ${((elapsedMs * 1_000) / calls).toFixed(1)} µs each, ${cpuUs.toFixed(1)} µs of CPU`;
}

for (const transport of [
  new MemoryTransport(),
  new TcpTransport(),
  new GrpcTransport(),
  new HttpTransport(),
]) {
  if (!transport.name.includes(only)) continue;
  for (const callers of [1, 100]) {
    console.log(`${transport.name}, ${callers} at a time: ${await measure(transport, callers)}`);
  }
}
