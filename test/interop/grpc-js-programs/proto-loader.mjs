// Uses @grpc/proto-loader with the health and reflection packages of grpc-js, from an ES module.
import { once } from "node:events";
import { promisify } from "node:util";
import grpc, { Server } from "@grpc/grpc-js";
import { loadSync } from "@grpc/proto-loader";
import { ReflectionService } from "@grpc/reflection";
import { HealthImplementation, service as healthService } from "grpc-health-check";
import { listen, loadCounter } from "./listen.cjs";

const definition = loadCounter();
const { Counter } = grpc.loadPackageDefinition(definition).demo;
const server = new Server();
server.addService(Counter.service, {
  next: ({ request }, callback) => callback(null, { value: request.value + 1 }),
});
const health = new HealthImplementation({ "": "SERVING" });
health.addToServer(server);
new ReflectionService(definition).addToServer(server);
const target = [await listen(server), grpc.credentials.createInsecure()];

const counter = new Counter(...target);
console.log(await promisify(counter.next).call(counter, { value: 1 })); // -> { value: 2 }

const watch = new (grpc.makeClientConstructor(healthService, "Health"))(...target).watch({
  service: "",
});
console.log(await once(watch, "data")); // -> [ { status: 'SERVING' } ]
health.setStatus("", "NOT_SERVING");
console.log(await once(watch, "data")); // -> [ { status: 'NOT_SERVING' } ]
watch.cancel();
await once(watch, "error");

const file = "node_modules/@grpc/reflection/build/proto/grpc/reflection/v1/reflection.proto";
const { ServerReflection } = grpc.loadPackageDefinition(loadSync(file)).grpc.reflection.v1;
const [answer] = await new ServerReflection(...target)
  .serverReflectionInfo()
  .end({ listServices: "*" })
  .toArray();
console.log(answer.listServicesResponse.service); // -> [ { name: 'demo.Counter' } ]

// The clients stay open on purpose: idle clients must not keep the process alive.
server.tryShutdown(() => console.log("down")); // -> down
