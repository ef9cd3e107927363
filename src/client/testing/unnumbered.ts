// Lets a test apply the rules for etcd to a Portal member.

import type { CallOptions } from "../../rpc/grpc/client-types.ts";
import type { Transport } from "../connection/grpc-transport.ts";

/** Returns a transport whose writes get no numbers, as behind a proxy or on an older member. */
export function unnumbered(transport: Transport): Transport {
  return { ...transport, kv: withoutStamps(transport.kv), lease: withoutStamps(transport.lease) };
}

function withoutStamps<Stubs extends object>(stubs: Stubs): Stubs {
  const wrapped = Object.entries(stubs).map(([name, stub]) => [
    name,
    (first: unknown, { stamper: _, ...options }: CallOptions = {}) => stub(first, options),
  ]);
  return Object.fromEntries(wrapped);
}
