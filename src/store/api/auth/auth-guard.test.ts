import { expect, test } from "vitest";
import { GrpcServer } from "../../../rpc/grpc/server/server.ts";
import * as rpc from "../../../wire/generated/rpc.ts";
import { AuthStore } from "../../auth/auth-store.ts";
import { AuthGuard } from "./auth-guard.ts";
import { Callers } from "./callers.ts";
import { noTokenProvider } from "./token-provider.ts";

function guard(): AuthGuard {
  const auth = new AuthStore({ stage: () => {} });
  return new AuthGuard(new Callers({ auth, tokens: noTokenProvider, byCertificate: false }));
}

test("every etcd method has an auth rule", () => {
  const server = new GrpcServer({ interceptors: [guard()] });
  for (const service of [
    rpc.KVDefinition,
    rpc.WatchDefinition,
    rpc.LeaseDefinition,
    rpc.ClusterDefinition,
    rpc.MaintenanceDefinition,
    rpc.AuthDefinition,
  ]) {
    server.addService(service, {});
  }
});

test("refuses to register a raw, typed, unary or streaming method that has no rule", () => {
  const server = new GrpcServer({ interceptors: [guard()] });
  const { methods } = rpc.KVDefinition;
  const rogue = { fullName: "etcdserverpb.Rogue", methods: { range: methods.range } };
  expect(() => server.addService(rogue, {})).toThrow("no rule");
  expect(() => server.addRawUnary("/etcdserverpb.KV/Steal", () => {})).toThrow("no rule");
  const opener = () => ({ onMessage() {}, onHalfClose() {}, onCancel() {}, onDrain() {} });
  expect(() => server.addRawStream("/etcdserverpb.Watch/Steal", opener)).toThrow("no rule");
  for (const name of ["constructor", "__proto__", "toString"]) {
    expect(() => server.addRawUnary(`/etcdserverpb.KV/${name}`, () => {}), name).toThrow("no rule");
  }
});
