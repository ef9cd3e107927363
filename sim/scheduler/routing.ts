// Checks the keys that route traffic. Discovery keys must list only ready instances at all times.
// Once the scheduler has converged, the endpoint and listener records must match the processes.

import type {
  EndpointRecord,
  ListenerRecord,
} from "../../src/scheduler/shared/model/endpoint-records.ts";
import { keys, prefixes } from "../../src/scheduler/shared/model/keys.ts";
import type { MemoryStore } from "../../src/scheduler/shared/store/testing/memory-store.ts";
import type { SimMachine } from "./sim-machine.ts";

/** The service name under which the workload publishes a worker. */
const discoveryPrefix = "published/";

/** Describes a difference between the discovery keys and the ready endpoints, if there is one. */
export function findStrayListing(store: MemoryStore): string | undefined {
  const endpoints = [...read<EndpointRecord>(store, prefixes.endpoints).values()];
  const wanted = endpoints.flatMap(({ state, keys }) => (state === "ready" ? keys : []));
  const listed = store.read([discoveryPrefix]).entries.map(({ key }) => key);
  return difference("discovery keys", listed, wanted);
}

export function findRoutingDivergence(
  store: MemoryStore,
  machines: readonly SimMachine[],
): string | undefined {
  const serving = machines.flatMap(({ name, processes }) =>
    processes.living.flatMap(({ worker, slot, ports }) =>
      ports ? [{ key: keys.endpoint(name, worker, slot), worker, port: ports.http }] : [],
    ),
  );
  const endpoints = [...read<EndpointRecord>(store, prefixes.endpoints)];
  const listeners = [...read<ListenerRecord>(store, prefixes.listeners)];
  const workers = [...new Set(serving.map(({ worker }) => worker))];
  return (
    difference(
      "endpoints",
      endpoints.map(([key, { state, port }]) => `${key} ${state} ${port}`),
      serving.map(({ key, port }) => `${key} ready ${port}`),
    ) ??
    difference(
      "listeners",
      listeners.flatMap(([key, { addresses }]) => addresses.map(() => key)),
      workers.flatMap((worker) => machines.map(({ name }) => keys.listener(worker, name))),
    )
  );
}

function difference(what: string, found: string[], wanted: string[]): string | undefined {
  const [a, b] = [found, wanted].map((list) => list.sort().join(", "));
  return a === b ? undefined : `found the ${what} [${a}], expected [${b}]`;
}

/** The parsed form of each stored value. The endpoints are checked after every change of any key. */
const parsedValues = new WeakMap<Uint8Array, unknown>();

function read<Value>(store: MemoryStore, prefix: string): Map<string, Value> {
  const { entries } = store.read([prefix]);
  return new Map(entries.map(({ key, value }) => [key, parse(value) as Value]));
}

function parse(value: Uint8Array): unknown {
  if (!parsedValues.has(value)) parsedValues.set(value, JSON.parse(Buffer.from(value).toString()));
  return parsedValues.get(value);
}
