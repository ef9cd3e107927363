// Assigns free TCP ports to instances.
//
// A port is unbound from its assignment until the program listens, and again between restarts. Two
// measures keep others from taking it then. The range is below every system's ephemeral ports, so
// outgoing connections do not use it. And only even ports are assigned, while the agent listens on
// the next odd port as a lock. That lock excludes all agents on the machine, even those of other
// clusters, and the system releases it when its agent dies.

import { errorText } from "../../../base/error-text.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Network, NetworkListener } from "../../../io/net/network.ts";
import { loopback, type Ports } from "../../shared/model/ports.ts";

export interface PortRange {
  readonly first: number;
  readonly last: number;
}

export interface PortAllocatorDependencies {
  readonly network: Network;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
}

export const defaultPortRange: PortRange = { first: 14_000, last: 19_999 };

/** Holds the ports of one instance. Calls must not overlap. */
export class PortAllocator {
  readonly #range: PortRange;
  readonly #dependencies: PortAllocatorDependencies;
  readonly #held = new Map<string, { port: number; lock: NetworkListener | undefined }>();

  constructor(range: PortRange, dependencies: PortAllocatorDependencies) {
    this.#range = range;
    this.#dependencies = dependencies;
  }

  /**
   * Returns a free port for each name. A name keeps its port unless another program has taken it.
   * Rejects with RESOURCE_EXHAUSTED if the range has no free port.
   */
  async assign(names: readonly string[]): Promise<Ports> {
    const ports: Record<string, number> = {};
    for (const name of names) {
      let held = this.#held.get(name);
      if (held?.lock === undefined || !(await this.#isFree(held.port))) {
        await held?.lock?.close();
        this.#held.delete(name);
        held = await this.#find();
        this.#held.set(name, held);
      }
      ports[name] = held.port;
    }
    return ports;
  }

  /** Locks the ports of an adopted process. The process keeps them even if that fails. */
  async reclaim(ports: Ports): Promise<void> {
    for (const [name, port] of Object.entries(ports)) {
      this.#held.set(name, { port, lock: await this.#listen(port + 1).catch(() => undefined) });
    }
  }

  release(): void {
    for (const { lock } of this.#held.values()) void lock?.close();
    this.#held.clear();
  }

  /** Searches from a random port, so that a released port is rarely reused soon. */
  async #find(): Promise<{ port: number; lock: NetworkListener }> {
    const { first, last } = this.#range;
    const lowest = first + (first % 2);
    const count = Math.floor((last - lowest + 1) / 2);
    const start = Math.floor(this.#dependencies.random() * count);
    for (let tried = 0; tried < count; tried++) {
      const port = lowest + 2 * ((start + tried) % count);
      const lock = await this.#listen(port + 1);
      if (lock && (await this.#isFree(port))) return { port, lock };
      await lock?.close();
    }
    const text = `cannot assign a port: none from ${first} to ${last} is free. Start the agent with a larger --port-range`;
    throw new StatusError(Status.RESOURCE_EXHAUSTED, text);
  }

  async #isFree(port: number): Promise<boolean> {
    const listener = await this.#listen(port);
    if (listener === undefined) return false;
    await listener.close();
    // macOS and Windows allow that bind while another program listens on all interfaces.
    const connecting = this.#dependencies.network.connect({ host: loopback, port });
    const connection = await connecting.catch(() => undefined);
    connection?.destroy();
    return connection === undefined;
  }

  /** Returns undefined if the port is in use or reserved by the system. */
  async #listen(port: number): Promise<NetworkListener | undefined> {
    const options = { host: loopback, port, exclusive: true };
    try {
      return await this.#dependencies.network.listen(options, (connection) => connection.destroy());
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === "EADDRINUSE" || code === "EACCES") return undefined;
      throw new StatusError(Status.RESOURCE_EXHAUSTED, `cannot assign a port: ${errorText(error)}`);
    }
  }
}
