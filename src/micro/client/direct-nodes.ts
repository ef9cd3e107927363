// Resolves the transport for calls that specify an address. The registry is queried once per
// address, and again after a call finds no service there. These calls do not depend on the
// registry, so they proceed if it is unresponsive or does not list the address.

import { LRUCache } from "lru-cache";
import { inRootContext } from "../../base/async/call-context.ts";
import type { Clock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import type { Registry, ServiceNode } from "../registry/registry.ts";
import { isGoMicro } from "../transport/go-micro/go-micro-messages.ts";

const maxAddresses = 10_000;
const lookupTimeoutMs = 1_000;
/**
 * Maximum number of services to search for an address when the called service is not in the
 * registry.
 */
const maxServices = 1_000;

interface Entry {
  node: ServiceNode;
  isStale: boolean;
  /** The pending registry lookup. Cleared once a call has waited for it. */
  lookup: Promise<void> | undefined;
}

export class DirectNodes {
  readonly #registry: Registry | undefined;
  readonly #transports: readonly string[];
  readonly #clock: Clock;
  readonly #entries = new LRUCache<string, Entry>({
    maxSize: maxAddresses,
    sizeCalculation: () => 1,
  });

  /** `transports` lists the names of the client's transports. */
  constructor(registry: Registry | undefined, transports: readonly string[], clock: Clock) {
    this.#registry = transports.length > 1 ? registry : undefined;
    this.#transports = transports;
    this.#clock = clock;
  }

  /**
   * Returns the node at `address`. Waits for the registry for at most half of the call's remaining
   * time.
   */
  async at(address: string, service: string, timeLeftMs: number): Promise<ServiceNode> {
    const node = { id: address, address, metadata: {} };
    const registry = this.#registry;
    if (registry === undefined) return node;
    const entry = this.#entries.get(address) ?? { node, isStale: true, lookup: undefined };
    if (entry.isStale) {
      this.#entries.set(address, entry);
      entry.isStale = false;
      entry.lookup = inRootContext(() => this.#lookUp(registry, service, entry));
    }
    if (entry.lookup !== undefined) {
      await waitAtMost(this.#clock, Math.min(lookupTimeoutMs, timeLeftMs / 2), entry.lookup);
      entry.lookup = undefined;
    }
    return entry.node;
  }

  /** Marks the cached transport as stale, because another process may now own the address. */
  markStale(address: string): void {
    const entry = this.#entries.peek(address);
    if (entry !== undefined) entry.isStale = true;
  }

  async #lookUp(registry: Registry, service: string, entry: Entry): Promise<void> {
    // If the lookup fails, the call tries the first transport and reports its own error.
    const found = await findNode(registry, service, entry.node.address).catch(() => undefined);
    const metadata = found?.metadata ?? {};
    const { transport = "" } = metadata;
    if (this.#transports.includes(transport))
      entry.node = { ...entry.node, metadata: isGoMicro(metadata) ? metadata : { transport } };
  }
}

async function findNode(
  registry: Registry,
  service: string,
  address: string,
): Promise<ServiceNode | undefined> {
  const nodesOf = async (name: string) =>
    (await registry.getService(name)).flatMap(({ nodes }) => nodes);
  const hasAddress = (node: ServiceNode) =>
    normalizeAddress(node.address) === normalizeAddress(address);
  const nodes = await nodesOf(service);
  if (nodes.length > 0) return nodes.find(hasAddress);
  // The health and debug services are not registered. Instances of other services serve them.
  for (const name of (await registry.listServices()).slice(0, maxServices)) {
    const found = (await nodesOf(name)).find(hasAddress);
    if (found !== undefined) return found;
  }
  return undefined;
}

function normalizeAddress(address: string): string {
  return address.toLowerCase().replace(/^localhost:/, "127.0.0.1:");
}
