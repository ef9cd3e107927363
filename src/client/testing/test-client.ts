// Builds a client on a fake transport, for tests.

import { TransientMap } from "../../base/collections/transient.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { Caller, type CallerOptions } from "../connection/caller.ts";
import { TokenSource } from "../connection/credentials.ts";
import type { Transport } from "../connection/grpc-transport.ts";
import { KeyspaceClient } from "../keyspace-client.ts";
import { Keyspace } from "../kv/keyspace.ts";
import { TtlLeases } from "../kv/ttl-leases.ts";
import { KeepAlive } from "../lease/keep-alive.ts";
import { Leases } from "../lease/leases.ts";
import { Origins } from "../typed/origins.ts";
import { WatchMultiplexer } from "../watch/watch-multiplexer.ts";

const fastRetries: CallerOptions = {
  timeoutMs: 5_000,
  retry: { attempts: 5, minDelayMs: 1, maxDelayMs: 2 },
};

export function testClient(
  transport: Transport,
  options: {
    clock?: Clock;
    leaseClock?: Clock;
    namespace?: string;
    token?: () => Promise<string>;
  } = {},
) {
  const caller = new Caller(fastRetries, {
    transport,
    clock: options.clock ?? systemClock,
    random: () => 0.5,
    tokens: options.token && new TokenSource(options.token),
  });
  const multiplexer = new WatchMultiplexer(caller);
  const keepAlive = new KeepAlive(caller, options.leaseClock ?? caller.clock);
  const leases = new Leases(caller, new Keyspace(), keepAlive);
  const client = new KeyspaceClient(new Keyspace(options.namespace), {
    caller,
    ttlLeases: new TtlLeases(caller),
    updateBatches: new TransientMap(),
    origins: new Origins(),
    multiplexer,
    leases,
  });
  const close = async () => {
    caller.close();
    await Promise.all([multiplexer.close(), keepAlive.close()]);
  };
  return { client, caller, close };
}
