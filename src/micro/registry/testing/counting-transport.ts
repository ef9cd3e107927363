// For tests of what something costs its store: a real connection that counts the calls that are begun on it.

import { connectTransport } from "../../../client/connection/grpc-transport.ts";
import type { Transport } from "../../../client/connection/transport.ts";

export interface CountingTransport {
  readonly transport: Transport;
  /** By method, e.g. "leaseGrant"; streams count once. */
  readonly calls: Record<string, number>;
}

export function countingTransport(endpoints: readonly string[]): CountingTransport {
  const transport = connectTransport({
    endpoints,
    tls: undefined,
    connectTimeoutMs: 10_000,
    maxReceiveMessageBytes: 1 << 28,
  });
  const calls: Record<string, number> = {};
  const counted = <Service extends object>(service: Service): Service =>
    new Proxy(service, {
      get(target, name) {
        const method: unknown = Reflect.get(target, name);
        if (typeof method !== "function") return method;
        return (...args: unknown[]) => {
          calls[String(name)] = (calls[String(name)] ?? 0) + 1;
          return Reflect.apply(method, target, args);
        };
      },
    });
  const { kv, watch, lease } = transport;
  return {
    transport: { ...transport, kv: counted(kv), watch: counted(watch), lease: counted(lease) },
    calls,
  };
}
