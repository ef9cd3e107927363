// Uses every entry point, above all the parts that load another package or file on demand.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { Portal } from "portal-kv";
import * as frames from "portal-kv/frames";
import { GroupCache } from "portal-kv/groupcache";
import * as grpc from "portal-kv/grpc";
import * as grpcJs from "portal-kv/grpc-js";
import "portal-kv/grpc-js/register";
import * as micro from "portal-kv/micro";
import { worker } from "portal-kv/worker";

const proto = `syntax = "proto3";
import "google/protobuf/descriptor.proto";
message Text { string text = 1; }
service Echo { rpc Say(Text) returns (Text); }`;

export async function useLibraries(folder) {
  for (const library of [frames, grpcJs]) assert.ok(Object.keys(library).length > 0);
  assert.equal(typeof worker.ready, "function");
  await useGrpc(folder);
  await useMicro(folder);
  const cache = await GroupCache.start({ peers: [], listen: "127.0.0.1:0" });
  assert.equal(await cache.group("g", { load: async (key) => key }).getText("k"), "k");
  await cache.close();
}

async function useGrpc(folder) {
  writeFileSync(join(folder, "echo.proto"), proto);
  const Echo = (await grpc.loadProto(join(folder, "echo.proto"))).service("Echo");
  const server = new grpc.GrpcServer();
  server.addService(Echo, { say: (text) => text });
  const { port } = await server.listen({ host: "127.0.0.1", port: 0 });
  const channel = new grpc.Channel(`127.0.0.1:${port}`);
  assert.equal((await grpc.createClient(Echo, channel).say({ text: "a" })).text, "a");
  await channel.close();
  await server.shutdown(1_000);
}

async function useMicro(folder) {
  writeFileSync(join(folder, "settings.yaml"), "colour: red\n");
  const config = await micro.Config.open([micro.fromFile(join(folder, "settings.yaml"))]);
  assert.equal(config.get("colour"), "red");
  await config.close();
  assert.ok(micro.metrics());

  // --auto-tls loads a certificate library on demand.
  const url = "https://127.0.0.1:0";
  const flags = { "auto-tls": "true", "listen-client-urls": url, "advertise-client-urls": url };
  await (await Portal.start({ dataDir: join(folder, "tls"), flags })).close();

  const portal = await Portal.start({ memory: true });
  const auth = new micro.PortalAuth(portal.client, { key: "k".repeat(32) });
  const { id, secret } = await auth.generate("shop");
  assert.ok(await auth.token({ id, secret }));
  await assert.rejects(auth.token({ id, secret: "wrong" }));
  await portal.close();
}
