// The program of docs/libraries/grpc.md.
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

import { HealthService, ReflectionService } from "portal-kv/grpc";

const health = new HealthService();
health.register(server);
health.setStatus("demo.Greeter", "SERVING");
new ReflectionService().register(server);

health.shutdown();
await Promise.all([server.shutdown(10_000), streamingServer.shutdown(10_000)]); // calls in flight get 10 s
