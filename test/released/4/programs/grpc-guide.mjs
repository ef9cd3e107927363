// The program of docs/grpc/README.md.
import { Channel, createClient, GrpcServer, loadProto } from "portal-kv/grpc";

const Greeter = (await loadProto("proto/greeter.proto")).service("Greeter");

const server = new GrpcServer();
server.addService(Greeter, {
  hello: ({ name }) => ({ text: `Hello, ${name}!` }),
});
const { port } = await server.listen({ port: 0 }); // a free port; add host: "0.0.0.0" to serve other machines

const channel = new Channel(`127.0.0.1:${port}`);
const greeter = createClient(Greeter, channel);

const reply = await greeter.hello({ name: "Ann" });
console.log(reply.text); // -> Hello, Ann!

import { onCall, RpcError, Status, StatusError } from "portal-kv/grpc";

const streamingServer = new GrpcServer({
  interceptors: [
    // onCall wraps unary and streaming calls alike.
    onCall(async (context, next) => {
      if (context.metadata.get("token") !== "secret") {
        throw new StatusError(Status.UNAUTHENTICATED, "invalid token");
      }
      return next({ response: (reply) => ({ text: `${reply.text}.` }) });
    }),
  ],
});
streamingServer.addService(Greeter, {
  async *helloAgain({ name, times }, context) {
    context.setTrailers({ "x-times": String(times) });
    for (let i = 1; i <= times; i++) yield { text: `${i}: hello, ${name}` };
  },
  async helloAll(requests) {
    const names = [];
    for await (const { name } of requests) names.push(name);
    return { text: `Hello, ${names.join(" and ")}` };
  },
  async *chat(requests) {
    for await (const { name } of requests) yield { text: `Hello, ${name}` };
  },
});
const streamingAddress = (await streamingServer.listen({ port: 0 })).address;

const streamingChannel = new Channel(streamingAddress);
const streaming = createClient(Greeter, streamingChannel);
const metadata = { token: "secret" };

for await (const { text } of streaming.helloAgain({ name: "Ann", times: 2 }, { metadata })) {
  console.log(text);
}
// -> 1: hello, Ann.
// -> 2: hello, Ann.

const all = streaming.helloAll({ metadata });
for (const name of ["Ann", "Bob"]) await all.write({ name });
all.end();
console.log((await all.response).text); // -> Hello, Ann and Bob.

const chat = streaming.chat({ metadata });
await chat.write({ name: "Cid" });
for await (const { text } of chat) {
  console.log(text); // -> Hello, Cid.
  chat.end();
}

try {
  await streaming.hello({ name: "Ann" });
} catch (error) {
  console.log(error instanceof RpcError, error.code === Status.UNAUTHENTICATED, error.message);
}
// -> true true invalid token

const limited = greeter.hello({ name: "Ann" }, { timeoutMs: 1_000, signal: AbortSignal.timeout(5_000) });
console.log((await limited).text); // -> Hello, Ann!

// Nothing listens on the first address, so the call goes to the second.
const spread = new Channel(["127.0.0.1:1", server.statistics().addresses[0]], {
  balancer: "round_robin",
  serviceConfig: {
    methodConfig: [
      {
        name: [{ service: "demo.Greeter" }],
        timeout: "5s",
        retryPolicy: {
          maxAttempts: 4,
          initialBackoff: "0.1s",
          maxBackoff: "1s",
          backoffMultiplier: 2,
          retryableStatusCodes: ["UNAVAILABLE"],
        },
      },
    ],
  },
});
console.log((await createClient(Greeter, spread).hello({ name: "Dan" })).text); // -> Hello, Dan!
await spread.close();

import { ChannelzService, HealthService, ReflectionService } from "portal-kv/grpc";

const health = new HealthService();
health.register(server);
health.setStatus("demo.Greeter", "SERVING"); // or NOT_SERVING; watchers are notified

new ReflectionService().register(server);
const channelz = new ChannelzService();
channelz.register(server);
channelz.addChannel(channel);

const { calls, connections } = server.statistics();
console.log(calls); // -> { started: 3, succeeded: 3, failed: 0 }
console.log(connections.length > 0); // -> true

const tuned = new GrpcServer({
  maxReceiveMessageBytes: 16 * 1024 * 1024, // 4 MiB by default
  maxConcurrentStreams: 1_000,              // per connection; further calls wait at the client
  maxConnectionAgeMs: 30 * 60_000,          // makes clients reconnect, which rebalances them
  maxConnectionAgeGraceMs: 60_000,          // extra time for calls in progress
  maxConnectionIdleMs: 5 * 60_000,
  keepalive: { timeMs: 60_000, timeoutMs: 20_000, permitWithoutStream: true },
});
tuned.addService(Greeter, { hello: ({ name }) => ({ text: name }) });
await tuned.listen({ port: 0 });
await tuned.shutdown(10_000); // gives calls in flight 10 s to finish

await Promise.all([channel.close(), streamingChannel.close()]);
await Promise.all([server.shutdown(5_000), streamingServer.shutdown(5_000)]);
