// Tests failover from an instance that has reached its limit of in-flight calls.
import { expect, test, vi } from "vitest";
import { patience } from "../../base/testing/patience.ts";
import { defineService } from "../contract/contract.ts";
import { MemoryRegistry } from "../registry/memory-registry.ts";
import { NetworkServer } from "../server/network-server.ts";
import { GrpcTransport } from "../transport/grpc-transport.ts";
import { HttpTransport } from "../transport/http-transport.ts";
import { MemoryTransport } from "../transport/memory-transport.ts";
import { TcpTransport } from "../transport/tcp-transport.ts";
import { createClient } from "./create-client.ts";

const jobs = defineService("jobs", { run: {} });

test.each([new MemoryTransport(), new HttpTransport(), new TcpTransport(), new GrpcTransport()])(
  "fails over when an instance is at its call limit ($name)",
  async (transport) => {
    const registry = new MemoryRegistry();
    const finish: (() => void)[] = [];
    const servers: NetworkServer[] = [];
    for (const maxCalls of [1, 100]) {
      const server = new NetworkServer({ registry, transport, callsMax: maxCalls, propagateMs: 1 });
      server.handle(jobs, { run: () => new Promise<void>((done) => finish.push(done)) });
      await server.start();
      servers.push(server);
    }
    const client = createClient(jobs, {
      registry,
      transports: [transport],
      selector: "roundRobin",
    });
    // The endpoint is not idempotent, but a rejected call was certainly not executed.
    const calls = Array.from({ length: 10 }, () => client.run());
    const outcome = Promise.allSettled(calls);
    await vi.waitFor(() => expect(finish).toHaveLength(10), patience);
    for (const done of finish) done();
    expect((await outcome).filter(({ status }) => status === "rejected")).toEqual([]);
    await client.close();
    await Promise.all(servers.map((server) => server.stop()));
  },
);
