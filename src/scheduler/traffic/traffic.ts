// An agent's part in serving network traffic. It publishes the endpoints of its own instances, and
// it watches those of all agents to serve every worker's stable address.

import { hostOf, splitScheme } from "../../base/text/address.ts";
import { LiveView } from "../../client/watch/live-view.ts";
import { isExternalAddress, isLocalHost } from "../../io/net/ip-address.ts";
import {
  type EndpointRecord,
  endpointRecordSchema,
  type ListenerRecord,
} from "../model/endpoint-records.ts";
import { keys, prefixes } from "../model/keys.ts";
import { loopback } from "../model/ports.ts";
import type { OrderRecord } from "../model/records.ts";
import { recordOf } from "../store/record.ts";
import type { KeyChange, StoreDependencies } from "../store/store.ts";
import type { Addresses, OnReport, Route } from "./address-table.ts";
import { EndpointPublisher } from "./endpoint-publisher.ts";
import { InstanceTraffic } from "./instance-traffic.ts";
import { ListenerReports } from "./listener-reports.ts";
import { LocalRoutes } from "./local-routes.ts";

export interface TrafficOptions {
  readonly agent: string;
  /** Equal for agents that share a loopback interface, and different for all others. */
  readonly machine: string;
}

export interface TrafficDependencies extends StoreDependencies {
  readonly openAddresses: (onReport: OnReport) => Addresses;
  /** Resolves to the host at which other machines reach this one. Never rejects. */
  readonly findHost: () => Promise<string>;
}

export class Traffic {
  readonly #options: TrafficOptions;
  readonly #dependencies: TrafficDependencies;
  /** This agent's instances, by the key of their endpoint record. */
  readonly #instances = new Map<string, InstanceTraffic>();
  readonly #addresses: LocalRoutes;
  /** The listener records by worker. */
  readonly #listeners = new Map<string, ListenerRecord>();
  #view: LiveView | undefined;
  #publisher: EndpointPublisher | undefined;
  #reports: ListenerReports | undefined;
  #host = loopback;
  #areOrdersLoaded = false;

  constructor(options: TrafficOptions, dependencies: TrafficDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    const addresses = dependencies.openAddresses((worker, report) => {
      if (report) this.#listeners.set(worker, report);
      else this.#listeners.delete(worker);
      this.#reports?.enqueue(worker);
    });
    this.#addresses = new LocalRoutes({
      addresses,
      clock: dependencies.clock,
      instances: this.#instances,
      areOrdersLoaded: () => this.#areOrdersLoaded,
    });
  }

  /** Starts publishing on the lease of a new registration. The listeners outlive registrations. */
  useLease(lease: bigint): void {
    const { store, clock, log, findHost } = this.#dependencies;
    this.#publisher?.close();
    this.#reports?.close();
    void findHost().then((host) => {
      this.#host = host;
      this.#publishAll();
    });
    this.#view ??= new LiveView(
      { prefixes: [prefixes.endpoints], onChange: (changes) => this.#apply(changes) },
      { store, clock, log },
    );
    // An empty view reports no changes, but an adopted forwarder may still have routes.
    void this.#view.ready.then(() => {
      if (this.#view?.revision) this.#addresses.update([]);
    });
    this.#publisher = new EndpointPublisher(lease, {
      store,
      clock,
      view: this.#view,
      publicationOf: (key, stored) => this.#publicationOf(key, stored),
    });
    this.#reports = new ListenerReports(this.#options.agent, lease, {
      store,
      clock,
      recordOf: (worker) => this.#listeners.get(worker),
    });
    for (const worker of this.#listeners.keys()) this.#reports.enqueue(worker);
    this.#publishAll();
  }

  /** Declares that `track` was called for every order, so that other records are leftovers. */
  noteOrdersLoaded(): void {
    this.#areOrdersLoaded = true;
    this.#addresses.releaseIfComplete();
    this.#publishAll();
  }

  /** Begins to track an assignment. It replaces an earlier assignment of the same slot. */
  track(
    { worker, slot }: OrderRecord,
    fencingToken: number,
    onChange: () => void,
  ): InstanceTraffic {
    const { agent, machine } = this.#options;
    const key = keys.endpoint(agent, worker, slot);
    const publish = () => {
      this.#publisher?.enqueue(key);
      this.#addresses.refresh({ id: key, agent, worker });
    };
    const instance = new InstanceTraffic(
      { key, fencingToken, machine },
      {
        ...this.#dependencies,
        host: () => this.#host,
        stored: () => this.#view?.get(key),
        publish,
        onChange,
        onClose: () => {
          if (this.#instances.get(key) === instance) this.#instances.delete(key);
          publish();
        },
      },
    );
    this.#instances.set(key, instance);
    publish();
    return instance;
  }

  /** See `Addresses.close`. The published keys stay as long as the lease, like the processes. */
  async close(keepsServing = false): Promise<void> {
    this.#publisher?.close();
    this.#reports?.close();
    await this.#view?.close();
    await this.#addresses.close(keepsServing);
  }

  #publishAll(): void {
    const stored = this.#view?.under(prefixes.endpoints).keys() ?? [];
    for (const key of [...this.#instances.keys(), ...stored]) this.#publishIfOurs(key);
  }

  #publishIfOurs(key: string): void {
    const isOurs = key.startsWith(`${prefixes.endpoints}${this.#options.agent}/`);
    if (isOurs) this.#publisher?.enqueue(key);
  }

  #publicationOf(key: string, stored: EndpointRecord | undefined) {
    const instance = this.#instances.get(key);
    if (instance === undefined) return this.#areOrdersLoaded ? undefined : "unknown";
    const { publication } = instance;
    const isLeftover = publication === "unknown" && stored?.fencingToken !== instance.fencingToken;
    return isLeftover ? undefined : publication;
  }

  #apply(changes: readonly KeyChange[]): void {
    const routes: Route[] = [];
    for (const { type, entry } of changes) {
      const { key, modRevision } = entry;
      const [agent = "", worker, slot] = key.slice(prefixes.endpoints.length).split("/");
      if (worker === undefined || slot === undefined) continue;
      this.#publishIfOurs(key);
      const record = type === "put" ? recordOf(endpointRecordSchema, entry) : undefined;
      routes.push({ id: key, agent, worker, record, modRevision });
    }
    this.#addresses.update(routes);
  }
}

/**
 * Chooses the host at which other machines reach an agent's instances. Returns the local address
 * from which the agent reaches the store, or the loopback address if the store is only on this
 * machine. `endpoints` is a comma-separated list.
 */
export async function advertisedHost(
  endpoints: string,
  outboundAddress: (host: string) => Promise<string | undefined>,
): Promise<string> {
  for (const endpoint of endpoints.split(",")) {
    const { scheme, rest } = splitScheme(endpoint);
    const host = hostOf(rest.replace(/\/$/, ""));
    if (scheme.startsWith("unix") || host === "" || isLocalHost(host)) continue;
    const address = await outboundAddress(host);
    if (address !== undefined && isExternalAddress(address)) return address;
  }
  return loopback;
}
