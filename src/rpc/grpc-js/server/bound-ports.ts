// Tracks the addresses that a server listens on, keyed by the name passed to `bindAsync`. A host
// name is bound on all of its IP addresses with the same port. Binding succeeds if at least one of
// them succeeds.

import { isHostName } from "../../../base/text/address.ts";
import { systemHostNames } from "../../../io/dns/host-names.ts";
import { type Endpoint, endpointText, parseTargets } from "../../grpc/target.ts";
import { messageOf } from "../statuses.ts";
import { toTransportTarget } from "../target-uri.ts";
import type { Entrances, PortListener } from "./entrances.ts";
import type { ServerCredentials } from "./server-credentials.ts";

interface Binding {
  readonly credentials: ServerCredentials;
  readonly listeners: PortListener[];
  name: string;
  port?: Promise<number>;
}

export class BoundPorts {
  readonly #entrances: Entrances;
  readonly #bindings = new Set<Binding>();

  constructor(entrances: Entrances) {
    this.#entrances = entrances;
  }

  get isListening(): boolean {
    return [...this.#bindings].some(({ listeners }) => listeners.length > 0);
  }

  /**
   * Binds an address and resolves with the port, which is 1 for a Unix socket. Binding the same
   * address again with equal credentials succeeds.
   */
  async bind(address: string, credentials: ServerCredentials): Promise<number> {
    const endpoints = endpointsOf(address);
    const known = address.endsWith(":0") ? undefined : this.#find(address);
    if (known !== undefined && !credentials._equals(known.credentials))
      throw new Error(`${address} already bound with incompatible credentials`);
    const binding: Binding = known ?? { credentials, listeners: [], name: nameOf(endpoints) };
    this.#bindings.add(binding);
    binding.port ??= this.#listen(endpoints, binding).catch((error) => {
      this.#bindings.delete(binding);
      for (const listener of binding.listeners) void this.#entrances.close(listener);
      throw error;
    });
    return binding.port;
  }

  drain(address: string, graceMs: number): void {
    if (address.endsWith(":0")) throw new Error("Cannot drain port 0");
    for (const listener of this.#find(address)?.listeners ?? [])
      this.#entrances.drain(listener, graceMs);
  }

  /** Closes a binding gracefully. A pending `bind` for it fails. */
  unbind(address: string): void {
    if (address.endsWith(":0")) throw new Error("Cannot unbind port 0");
    const binding = this.#find(address);
    if (binding === undefined) return;
    this.#bindings.delete(binding);
    for (const listener of binding.listeners) void this.#entrances.close(listener);
  }

  forgetAll(): void {
    this.#bindings.clear();
  }

  #find(address: string): Binding | undefined {
    const name = nameOf(endpointsOf(address));
    return [...this.#bindings].find((binding) => binding.name === name);
  }

  async #listen(endpoints: readonly Endpoint[], binding: Binding): Promise<number> {
    const { listeners, credentials } = binding;
    const addresses = (await Promise.all(endpoints.map(addressesOf))).flat();
    const failures: string[] = [];
    for (const { host, port, path } of addresses) {
      // With port 0, all addresses use the port assigned to the first one, and the port is not
      // shared with other cluster workers.
      const listenAddress =
        path === undefined
          ? { host, port: port || (listeners[0]?.port ?? 0), exclusive: port === 0 }
          : { path };
      try {
        listeners.push(await this.#entrances.listen(listenAddress, credentials));
      } catch (error) {
        failures.push(messageOf(error));
      }
    }
    if (!this.#bindings.has(binding))
      throw new Error("bindAsync operation cancelled by unbind call");
    const [first] = listeners;
    if (first === undefined)
      throw new Error(
        `No address added out of total ${addresses.length} resolved errors: [${failures.join(",")}]`,
      );
    binding.name = nameOf(endpoints.map((one) => ({ ...one, port: one.port || first.port })));
    return first.port || 1;
  }
}

function endpointsOf(address: string): Endpoint[] {
  return parseTargets(toTransportTarget(address), 443);
}

function nameOf(endpoints: readonly Endpoint[]): string {
  return endpoints.map(endpointText).join(",");
}

async function addressesOf(endpoint: Endpoint): Promise<Endpoint[]> {
  if (!isHostName(endpoint.host)) return [endpoint];
  return (await systemHostNames.addressesOf(endpoint.host)).map((host) => ({ ...endpoint, host }));
}
