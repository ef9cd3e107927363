// Code from ts-proto with outputServices=grpc-js. It is also compiled with the import changed, against the layer's types.
import {
  credentials,
  InterceptingCall,
  type Interceptor,
  Metadata,
  Server,
  ServerCredentials,
  type ServiceError,
  status,
} from "@grpc/grpc-js";
import { type Count, CounterClient, type CounterServer, CounterService } from "./counter.js";

const handlers: CounterServer = {
  next: ({ request, metadata }, callback) =>
    callback({ code: status.OUT_OF_RANGE, details: `${metadata.get("user")} ${request.value}` }),
  upTo(call) {
    for (let value = 1; value <= call.request.value; value++) call.write({ value });
    call.end(new Metadata());
  },
  sum(call, callback) {
    let value = 0;
    call.on("data", (count: Count) => {
      value += count.value;
    });
    call.on("end", () => callback(null, { value }));
  },
  twice(call) {
    call.on("data", ({ value }: Count) => call.write({ value: 2 * value }));
    call.on("end", () => call.end());
  },
};
const server = new Server({ "grpc.max_concurrent_streams": 10 });
server.addService(CounterService, handlers);
const port = await new Promise((resolve) =>
  server.bindAsync("127.0.0.1:0", ServerCredentials.createInsecure(), (_, bound) => resolve(bound)),
);

const asAnn: Interceptor = (options, nextCall) =>
  new InterceptingCall(nextCall(options), {
    start(metadata, listener, next) {
      metadata.set("user", "ann");
      next(metadata, listener);
    },
  });
const client = new CounterClient(`127.0.0.1:${port}`, credentials.createInsecure(), {
  interceptors: [asAnn],
});
const error = await new Promise<ServiceError | null>((resolve) =>
  client.next({ value: 9 }, resolve),
);
console.log(error && status[error.code], error?.details); // -> OUT_OF_RANGE ann 9
const total = await new Promise((resolve) => {
  const twice = client.twice();
  const sum = client.sum((_, { value }) => resolve(value));
  twice.on("status", ({ code }) => console.log(code)); // -> 0
  twice.on("data", (count) => sum.write(count)).on("end", () => sum.end());
  const upTo = client.upTo({ value: 100 });
  upTo.on("data", (count) => twice.write(count)).on("end", () => twice.end());
});
console.log(total); // -> 10100
client.close();
server.forceShutdown();
