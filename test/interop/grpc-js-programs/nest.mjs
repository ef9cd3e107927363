// Runs a NestJS gRPC microservice and its client. The decorators are called as functions, so the
// file needs no compiler.
import "reflect-metadata";
import { Metadata, status } from "@grpc/grpc-js";
import { Controller, Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import {
  ClientProxyFactory,
  GrpcMethod,
  GrpcStreamCall,
  GrpcStreamMethod,
  RpcException,
  Transport,
} from "@nestjs/microservices";
import { finalize, firstValueFrom, interval, map, ReplaySubject, range, take, toArray } from "rxjs";

const counts = map((value) => ({ value }));
const left = new ReplaySubject();

class Counter {
  next({ value }, metadata) {
    if (value < 0) throw new RpcException({ code: status.INVALID_ARGUMENT, message: "negative" });
    return { value: value + Number(metadata.get("step")[0]) };
  }

  upTo({ value }) {
    return (value > 0 ? range(1, value) : interval(1).pipe(finalize(() => left.next("left")))).pipe(
      counts,
    );
  }

  sum(call, callback) {
    call.reduce((sum, { value }) => sum + value, 0).then((value) => callback(null, { value }));
  }

  twice(requests) {
    return requests.pipe(map(({ value }) => ({ value: 2 * value })));
  }
}
const decorators = {
  next: GrpcMethod,
  upTo: GrpcMethod,
  sum: GrpcStreamCall,
  twice: GrpcStreamMethod,
};
for (const [name, decorator] of Object.entries(decorators)) {
  const { prototype } = Counter;
  Object.defineProperty(
    prototype,
    name,
    Reflect.decorate(
      [decorator()],
      prototype,
      name,
      Object.getOwnPropertyDescriptor(prototype, name),
    ),
  );
}
Controller()(Counter);
class App {}
Module({ controllers: [Counter] })(App);

const options = {
  url: `unix:${process.cwd()}/${process.pid}`,
  package: "demo",
  protoPath: "counter.proto",
  gracefulShutdown: true,
  keepalive: { keepaliveTimeMs: 10_000 },
};
const app = await NestFactory.createMicroservice(App, {
  transport: Transport.GRPC,
  options,
  logger: false,
});
await app.listen();
const client = ClientProxyFactory.create({ transport: Transport.GRPC, options });
const counter = client.getService("Counter");
const all = (replies) =>
  firstValueFrom(
    replies.pipe(
      map(({ value }) => value),
      toArray(),
    ),
  );

const metadata = new Metadata();
metadata.set("step", "5");
console.log(await all(counter.next({ value: 1 }, metadata))); // -> [ 6 ]
console.log(await all(counter.next({ value: -1 })).catch(String)); // -> Error: 3 INVALID_ARGUMENT: negative
console.log((await all(counter.upTo({ value: 20_000 }))).length); // -> 20000
console.log(await all(counter.sum(range(1, 4).pipe(counts)))); // -> [ 10 ]
console.log(await all(counter.twice(range(1, 3).pipe(counts)))); // -> [ 2, 4, 6 ]
await all(counter.upTo({ value: -1 }).pipe(take(2)));
console.log(await firstValueFrom(left)); // -> left
client.close();
await app.close();
