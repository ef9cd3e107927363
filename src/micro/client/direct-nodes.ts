// The nodes that calls name by their address. The registry is asked what reaches each: once, and again after a call has
// found nobody there. Such calls need no registry, so one that does not know or does not answer fails none of them.

import { LRUCache } from "lru-cache";
import { inRootContext } from "../../base/async/call-context.ts";
import type { Clock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import type { Registry, ServiceNode } from "../registry/registry.ts";

const maxAddresses = 10_000;
const answerMs = 1_000;
/** That are searched for an instance which is called by a contract that no registry lists. */
const maxServices = 1_000;

interface Entry {
  node: ServiceNode;
  isInDoubt: boolean;
  /** While it is worth waiting for the registry. */
  answer: Promise<void> | undefined;
}

export class DirectNodes {
  readonly #registry: Registry | undefined;
  readonly #transports: readonly string[];
  readonly #clock: Clock;
  readonly #entries = new LRUCache<string, Entry>({
    maxSize: maxAddresses,
    sizeCalculation: () => 1,
  });

  /** `transports`: the names of those that the client has. */
  constructor(registry: Registry | undefined, transports: readonly string[], clock: Clock) {
    this.#registry = transports.length > 1 ? registry : undefined;
    this.#transports = transports;
    this.#clock = clock;
  }

  /** Leaves the call half of its time at least. */
  async at(address: string, service: string, timeLeftMs: number): Promise<ServiceNode> {
    const node = { id: address, address, metadata: {} };
    const registry = this.#registry;
    if (registry === undefined) return node;
    const entry = this.#entries.get(address) ?? { node, isInDoubt: true, answer: undefined };
    if (entry.isInDoubt) {
      this.#entries.set(address, entry);
      entry.isInDoubt = false;
      entry.answer = inRootContext(() => this.#ask(registry, service, entry));
    }
    if (entry.answer !== undefined) {
      await waitAtMost(this.#clock, Math.min(answerMs, timeLeftMs / 2), entry.answer);
      entry.answer = undefined;
    }
    return entry.node;
  }

  /** Another process may have the address by now. */
  doubt(address: string): void {
    const entry = this.#entries.peek(address);
    if (entry !== undefined) entry.isInDoubt = true;
  }

  async #ask(registry: Registry, service: string, entry: Entry): Promise<void> {
    // Without the registry the first transport is tried, and the call tells how that went.
    const found = await findNode(registry, service, entry.node.address).catch(() => undefined);
    const { transport = "" } = found?.metadata ?? {};
    if (this.#transports.includes(transport))
      entry.node = { ...entry.node, metadata: { transport } };
  }
}

async function findNode(
  registry: Registry,
  service: string,
  address: string,
): Promise<ServiceNode | undefined> {
  const nodesOf = async (name: string) =>
    (await registry.getService(name)).flatMap(({ nodes }) => nodes);
  const isThere = (node: ServiceNode) => plain(node.address) === plain(address);
  const nodes = await nodesOf(service);
  if (nodes.length > 0) return nodes.find(isThere);
  // Health and debug are served by instances of other services.
  for (const name of (await registry.listServices()).slice(0, maxServices)) {
    const found = (await nodesOf(name)).find(isThere);
    if (found !== undefined) return found;
  }
  return undefined;
}

function plain(address: string): string {
  return address.toLowerCase().replace(/^localhost:/, "127.0.0.1:");
}
