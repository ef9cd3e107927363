// Runs a nice-grpc server and client with promises, async iterators, middleware and cancellation by
// an abort signal.
import { once } from "node:events";
import {
  createChannel,
  createClient,
  createServer,
  Metadata,
  ServerError,
  Status,
  waitForChannelReady,
} from "nice-grpc";
import { loadCounter } from "./listen.cjs";

const definition = loadCounter()["demo.Counter"];
const signals = [];
const server = createServer().use(async function* (call, context) {
  signals.push(context.signal);
  context.trailer.set("seen", context.metadata.get("user") ?? "nobody");
  return yield* call.next(call.request, context);
});
server.add(definition, {
  async Next({ value }) {
    if (value < 0) throw new ServerError(Status.INVALID_ARGUMENT, "negative");
    return { value: value + 1 };
  },
  async *UpTo(request) {
    for (let value = 1; value <= request.value; value++) yield { value };
  },
  async Sum(requests) {
    let value = 0;
    for await (const count of requests) value += count.value;
    return { value };
  },
  async *Twice(requests) {
    for await (const { value } of requests) yield { value: 2 * value };
  },
});
const channel = createChannel(`127.0.0.1:${await server.listen("127.0.0.1:0")}`);
await waitForChannelReady(channel, new Date(Date.now() + 100_000));
const client = createClient(definition, channel);

const onTrailer = (trailer) => console.log(trailer.get("seen")); // -> ann
console.log(await client.Next({ value: 1 }, { metadata: Metadata({ user: "ann" }), onTrailer })); // -> { value: 2 }
console.log(await client.Next({ value: -1 }).catch(String)); // -> ClientError: /demo.Counter/Next INVALID_ARGUMENT: negative
console.log(await client.Sum(client.Twice(client.UpTo({ value: 1_000 })))); // -> { value: 1001000 }
console.log(signals.some((signal) => signal.aborted)); // -> false

const stop = new AbortController();
try {
  for await (const _ of client.UpTo({ value: 2 ** 30 }, { signal: stop.signal })) stop.abort();
} catch (error) {
  console.log(error.name); // -> AbortError
}
if (!signals.at(-1).aborted) await once(signals.at(-1), "abort");
channel.close();
await server.shutdown();
