// Tracks the addresses that a server listens on, keyed by the name passed to `bindAsync`. A host
// name is bound on all of its IP addresses with the same port. Binding succeeds if at least one of
// them succeeds.

import { isDeepStrictEqual } from "node:util";
import { isHostName } from "../../../base/text/address.ts";
import { systemHostNames } from "../../../io/dns/host-names.ts";
import type { GrpcListenOptions, GrpcServer } from "../../grpc/server/server.ts";
import { type Endpoint, endpointText, parseTargets } from "../../grpc/target.ts";
import type { Listener } from "../../http2/listener.ts";
import { messageOf } from "../statuses.ts";

interface Binding {
  readonly options: GrpcListenOptions;
  readonly listeners: Listener[];
  name: string;
  port?: Promise<number>;
}

export class BoundPorts {
  readonly #server: GrpcServer;
  readonly #bindings = new Set<Binding>();

  constructor(server: GrpcServer) {
    this.#server = server;
  }

  get isListening(): boolean {
    return [...this.#bindings].some(({ listeners }) => listeners.length > 0);
  }

  /**
   * Binds an address and resolves with the port, which is 1 for a Unix socket. Binding the same
   * address again with the same options succeeds.
   */
  async bind(address: string, options: GrpcListenOptions): Promise<number> {
    const endpoints = parseTargets(address, defaultPort);
    const known = address.endsWith(":0") ? undefined : this.#find(address);
    if (known !== undefined && !isDeepStrictEqual(known.options, options))
      throw new Error(`${address} already bound with incompatible credentials`);
    const binding: Binding = known ?? { options, listeners: [], name: nameOf(endpoints) };
    this.#bindings.add(binding);
    binding.port ??= this.#listen(endpoints, binding).catch((error) => {
      this.#bindings.delete(binding);
      for (const listener of binding.listeners) void listener.close(0);
      throw error;
    });
    return binding.port;
  }

  listenersOf(address: string): readonly Listener[] {
    return this.#find(address)?.listeners ?? [];
  }

  /**
   * Removes a binding, which makes a pending `bind` for it fail. The caller must close its
   * listeners.
   */
  forget(address: string): void {
    this.#bindings.delete(this.#find(address) as Binding);
  }

  forgetAll(): void {
    this.#bindings.clear();
  }

  #find(address: string): Binding | undefined {
    if (address.endsWith(":0"))
      throw new Error("Cannot look up port 0: use the port that bindAsync returned");
    const name = nameOf(parseTargets(address, defaultPort));
    return [...this.#bindings].find((binding) => binding.name === name);
  }

  async #listen(endpoints: readonly Endpoint[], binding: Binding): Promise<number> {
    const { listeners, options } = binding;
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
        listeners.push(await this.#server.listen({ ...options, ...listenAddress }));
      } catch (error) {
        failures.push(messageOf(error));
      }
    }
    if (!this.#bindings.has(binding))
      throw new Error(`Binding ${binding.name} was cancelled by unbind or shutdown`);
    const [first] = listeners;
    if (first === undefined)
      throw new Error(
        `No address added out of total ${addresses.length} resolved: ${failures.join("; ")}`,
      );
    binding.name = nameOf(endpoints.map((one) => ({ ...one, port: one.port || first.port })));
    return first.port || 1;
  }
}

const defaultPort = 443;

function nameOf(endpoints: readonly Endpoint[]): string {
  return endpoints.map(endpointText).join(",");
}

async function addressesOf(endpoint: Endpoint): Promise<Endpoint[]> {
  if (!isHostName(endpoint.host)) return [endpoint];
  return (await systemHostNames.addressesOf(endpoint.host)).map((host) => ({ ...endpoint, host }));
}
