// A real client transport that counts calls, for tests that measure the load on the store.

import { connectTransport, type Transport } from "../../../client/connection/grpc-transport.ts";

export interface CountingTransport {
  readonly transport: Transport;
  /** Call counts by method, such as "leaseGrant". A stream counts once. */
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
