// A strictly typed program that uses what the second release added: durations in milliseconds and portal-kv/grpc-js.
import { Client, type ClientOptions, KeptKeys, type LeaseOptions, type LockOptions } from "portal-kv";
import * as grpc from "portal-kv/grpc-js";

const clientOptions: ClientOptions = {
  endpoints: process.argv[2] ?? "127.0.0.1:2379",
  timeoutMs: Number.POSITIVE_INFINITY,
  holdsProcess: true,
};
const client = new Client(clientOptions);

const leaseOptions: LeaseOptions = { ttlMs: 600_000, keepAlive: false };
const lease = await client.lease(leaseOptions);
console.log(`lease: ${lease.grantedTtlMs} ms`);

const lockOptions: LockOptions = { lease, timeoutMs: 120_000 };
const leadership = await client.election("typed").campaign("ann", lockOptions);
console.log(`election: ${leadership.header.revision === leadership.revision}`);
await leadership.resign();

const kept = new KeptKeys(client, { ttlMs: 600_000 });
await kept.close();
await client.close();

const encode = (text: string): Buffer => Buffer.from(text);
const decode = (bytes: Buffer): string => bytes.toString();
const shout: grpc.MethodDefinition<string, string> = {
  path: "/typed.Echo/Shout",
  requestStream: false,
  responseStream: false,
  requestSerialize: encode,
  requestDeserialize: decode,
  responseSerialize: encode,
  responseDeserialize: decode,
};
const handleShout: grpc.handleUnaryCall<string, string> = (call, reply) =>
  reply(null, `${call.request.toUpperCase()} from ${call.metadata.get("caller")}`);

const server = new grpc.Server();
server.addService({ shout }, { shout: handleShout });
const port = await new Promise<number>((resolve, reject) => {
  server.bindAsync("127.0.0.1:0", grpc.ServerCredentials.createInsecure(), (error, bound) =>
    error ? reject(error) : resolve(bound),
  );
});

const caller = new grpc.Client(`127.0.0.1:${port}`, grpc.credentials.createInsecure());
const metadata = new grpc.Metadata();
metadata.set("caller", "ann");
const answer = await new Promise<string | undefined>((resolve, reject) => {
  caller.makeUnaryRequest(shout.path, encode, decode, "hello", metadata, (error, text) =>
    error ? reject(error) : resolve(text),
  );
});
console.log(`grpc-js: ${answer}`);
caller.close();
server.forceShutdown();
