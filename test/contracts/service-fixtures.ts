// The environments in which the service contract runs.

import { silentLogger } from "../../src/base/log/logger.ts";
import { MemoryBroker } from "../../src/micro/broker/memory-broker.ts";
import type { Client } from "../../src/micro/client/client.ts";
import { NetworkClient } from "../../src/micro/client/network-client.ts";
import type { OutgoingOptions } from "../../src/micro/client/outgoing-calls.ts";
import { LocalClient } from "../../src/micro/local/local-client.ts";
import { LocalServer } from "../../src/micro/local/local-server.ts";
import { LocalServices } from "../../src/micro/local/local-services.ts";
import { MemoryRegistry } from "../../src/micro/registry/memory-registry.ts";
import type { ServerOptions } from "../../src/micro/server/handler-table.ts";
import { NetworkServer } from "../../src/micro/server/network-server.ts";
import type { Server } from "../../src/micro/server/server.ts";
import { GrpcTransport } from "../../src/micro/transport/grpc-transport.ts";
import { HttpTransport } from "../../src/micro/transport/http-transport.ts";
import { MemoryTransport } from "../../src/micro/transport/memory-transport.ts";
import { TcpTransport } from "../../src/micro/transport/tcp-transport.ts";
import type { Transport } from "../../src/micro/transport/transport.ts";

/** An environment in which servers and clients can discover each other. */
interface Fixture {
  server(options?: ServerOptions): Server;
  client(options?: OutgoingOptions): Client;
  close(): Promise<void>;
}

/** Handlers fail on purpose here. Without a logger, each failure would emit a process warning. */
const log = silentLogger;

export const fixtures: Readonly<Record<string, () => Fixture>> = {
  "in process": () => {
    const services = new LocalServices();
    const broker = new MemoryBroker();
    return {
      server: (options) => new LocalServer({ services, broker, log, ...options }),
      client: (options) => new LocalClient({ services, broker, ...options }),
      close: () => broker.close(),
    };
  },
  "over memory": () => networkFixture(new MemoryTransport()),
  "over http": () => networkFixture(new HttpTransport()),
  "over grpc": () => networkFixture(new GrpcTransport()),
  "over tcp": () => networkFixture(new TcpTransport()),
};

function networkFixture(transport: Transport): Fixture {
  const registry = new MemoryRegistry();
  const broker = new MemoryBroker();
  const shared = { registry, broker };
  return {
    server: (options) =>
      new NetworkServer({ ...shared, log, transport, propagateMs: 1, ...options }),
    client: (options) => new NetworkClient({ ...shared, transports: [transport], ...options }),
    close: async () => {
      await registry.close();
      await broker.close();
    },
  };
}
