// An agent's part in serving network traffic. It publishes the endpoints of its own instances, and
// it watches those of all agents to serve every worker's stable address.
//
// The routes to its own instances never wait for the store, which may be down, hung or full when
// one of them restarts. The agent derives those routes from the instances' state, and uses a stored
// record only for an instance that it has not adopted yet.

import { type HostPort, hostOf, splitScheme } from "../../../base/text/address.ts";
import { LiveView } from "../../../client/watch/live-view.ts";
import { isExternalAddress, isInterfaceAddress, isLocalHost } from "../../../io/net/ip-address.ts";
import type { Timer } from "../../../io/time/clock.ts";
import {
  type EndpointRecord,
  endpointRecordSchema,
  type ListenerRecord,
} from "../../shared/model/endpoint-records.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { loopback } from "../../shared/model/ports.ts";
import type { OrderRecord } from "../../shared/model/records.ts";
import { recordOf } from "../../shared/store/record.ts";
import type { KeyChange, StoreDependencies } from "../../shared/store/store.ts";
import type { Addresses, OnReport, Route } from "../forwarder/address-table.ts";
import { EndpointPublisher } from "./endpoint-publisher.ts";
import { InstanceTraffic, type MachinePlace } from "./instance-traffic.ts";
import { ListenerReports } from "./listener-reports.ts";
import { LostEndpoints } from "./lost-endpoints.ts";
import { applyMaintenance } from "./maintenance-routes.ts";
import { PublicDoors } from "./public-doors.ts";

export interface TrafficOptions {
  readonly agent: string;
  /** Equal for agents that share a loopback interface, and different for all others. */
  readonly machine: string;
  /** The keys of tunnels are derived from it, so that they survive a restart of the agent. */
  readonly secret?: string | undefined;
  /** Where Caddy serves HTTP. */
  readonly http?: HostPort;
}

export interface TrafficDependencies extends StoreDependencies {
  readonly openAddresses: (onReport: OnReport) => Addresses;
  /** Resolves to the host at which other machines reach this one. Never rejects. */
  readonly findHost: () => Promise<string>;
}

/** How long the first routes wait for an instance that is neither adopted nor started. */
const maxHoldMs = 5_000;

export class Traffic {
  readonly #options: TrafficOptions;
  readonly #dependencies: TrafficDependencies;
  /** This agent's instances, by the key of their endpoint record. */
  readonly #instances = new Map<string, InstanceTraffic>();
  readonly #addresses: Addresses;
  /** The routes that the addresses have, as JSON. */
  readonly #routes = new Map<string, string>();
  /** The first routes replace those of a running forwarder, so they are held until they are complete. */
  #routing: "held" | "live" | "closed" = "held";
  #holdTimer: Timer | undefined;
  /** The listener records by worker. */
  readonly #listeners = new Map<string, ListenerRecord>();
  #view: LiveView | undefined;
  #workers: LiveView | undefined;
  readonly #maintenance = new Map<string, EndpointRecord>();
  readonly #lost: LostEndpoints;
  #doors: PublicDoors | undefined;
  #publisher: EndpointPublisher | undefined;
  #reports: ListenerReports | undefined;
  #place: MachinePlace = { host: loopback };
  #areOrdersLoaded = false;

  constructor(options: TrafficOptions, dependencies: TrafficDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    const onForgotten = (forgotten: readonly string[]) => this.#refresh(forgotten);
    this.#lost = new LostEndpoints(options.machine, { ...dependencies, onForgotten });
    this.#addresses = dependencies.openAddresses((worker, report) => {
      if (report) this.#listeners.set(worker, report);
      else this.#listeners.delete(worker);
      this.#reports?.enqueue(worker);
    });
  }

  /** Starts publishing on the lease of a new registration. The listeners outlive registrations. */
  useLease(lease: bigint): void {
    const { store, clock, log, findHost } = this.#dependencies;
    this.#publisher?.close();
    this.#reports?.close();
    void findHost().then((host) => {
      const { agent, secret, http } = this.#options;
      const door = http && (isExternalAddress(http.host) ? http : { ...http, host });
      if (door && host !== loopback) this.#addresses.joinDoors?.(agent, door, lease);
      if (http && host !== loopback && this.#routing !== "closed") {
        const onChange = () => this.#refresh(this.#allKeys);
        this.#doors ??= new PublicDoors(http.port, { ...this.#dependencies, onChange });
      }
      // A tunnel must bind exactly this address, which is not possible behind NAT.
      this.#place = { host, door, secret: isInterfaceAddress(host) ? secret : undefined };
      if (secret && !this.#place.secret && !isLocalHost(host))
        log.warn(`traffic to ${host} is not encrypted; set --advertise-host to a local IP address`);
      this.#refresh(this.#allKeys);
    });
    this.#view ??= new LiveView(
      {
        prefixes: [prefixes.endpoints],
        onChange: (changes) => this.#applyEndpoints(changes),
      },
      { store, clock, log },
    );
    const onChange = (changes: readonly KeyChange[]) =>
      this.#refresh(changes.flatMap((change) => applyMaintenance(this.#maintenance, change)));
    this.#workers ??= new LiveView({ prefixes: [prefixes.workers], onChange }, this.#dependencies);
    // An empty view reports no changes.
    void Promise.all([this.#view.ready, this.#workers.ready]).then(() => this.#refresh([]));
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
    this.#refresh(this.#allKeys);
  }

  /** Declares that `track` was called for every order, so that other records are leftovers. */
  noteOrdersLoaded(): void {
    this.#areOrdersLoaded = true;
    this.#refresh(this.#allKeys);
  }

  /** Begins to track an assignment. It replaces an earlier assignment of the same slot. */
  track(
    { worker, slot }: OrderRecord,
    fencingToken: number,
    onChange: () => void,
  ): InstanceTraffic {
    const { agent, machine } = this.#options;
    const key = keys.endpoint(agent, worker, slot);
    const publish = () => this.#refresh([key]);
    const instance = new InstanceTraffic(
      { key, fencingToken, machine },
      {
        ...this.#dependencies,
        place: () => this.#place,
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
    this.#routing = "closed";
    this.#holdTimer?.cancel();
    this.#publisher?.close();
    this.#reports?.close();
    const views = [this.#view, this.#workers, this.#lost, this.#doors];
    await Promise.all(views.map((view) => view?.close()));
    await this.#addresses.close(keepsServing);
  }

  get #allKeys(): string[] {
    const stored = this.#view?.under(prefixes.endpoints).keys() ?? [];
    return [...this.#instances.keys(), ...stored, ...this.#maintenance.keys()];
  }

  #isOurs(key: string): boolean {
    return key.startsWith(`${prefixes.endpoints}${this.#options.agent}/`);
  }

  #applyEndpoints(changes: readonly KeyChange[]): void {
    for (const { type, entry } of changes) {
      const record = type === "put" ? recordOf(endpointRecordSchema, entry) : undefined;
      if (!this.#isOurs(entry.key)) this.#lost.note(entry.key, record);
    }
    this.#refresh(changes.map(({ entry }) => entry.key));
  }

  /** Updates the records and routes of endpoints that may have changed. */
  #refresh(changed: readonly string[]): void {
    for (const key of changed) if (this.#isOurs(key)) this.#publisher?.enqueue(key);
    if (this.#routing === "live") this.#route(changed);
    if (this.#routing !== "held" || !this.#view?.revision || !this.#workers?.revision) return;
    this.#holdTimer ??= this.#dependencies.clock.setTimer(maxHoldMs, () =>
      this.#route(this.#allKeys),
    );
    const isKnown = (key: string) =>
      this.#view?.get(key) || this.#instances.get(key)?.publication !== "unknown";
    if (this.#areOrdersLoaded && this.#allKeys.every(isKnown)) this.#route(this.#allKeys);
  }

  #route(changed: readonly string[]): void {
    const routes: Route[] = [];
    for (const id of changed) {
      const [agent = "", worker, slot] = id.slice(prefixes.endpoints.length).split("/");
      if (worker === undefined || slot === undefined) continue;
      const entry = this.#view?.get(id);
      const stored = entry
        ? recordOf(endpointRecordSchema, entry)
        : (this.#maintenance.get(id) ?? this.#lost.get(id));
      const own = this.#isOurs(id) ? this.#publicationOf(id, stored) : "unknown";
      const other = this.#doors?.withDetour(stored) ?? stored;
      const record = own === "unknown" ? other : own && { ...own.record, keys: [] };
      // The listener record returns this revision to the drain that waits for it.
      const route = { id, agent, worker, record, modRevision: entry?.modRevision ?? 0 };
      const json = record && JSON.stringify(route);
      if (json !== this.#routes.get(id)) routes.push(route);
      if (json) this.#routes.set(id, json);
      else this.#routes.delete(id);
    }
    const isFirst = this.#routing === "held";
    this.#routing = "live";
    this.#holdTimer?.cancel();
    // An adopted forwarder must also learn that there are no routes.
    if (routes.length > 0 || isFirst) this.#addresses.update(routes);
  }

  #publicationOf(key: string, stored: EndpointRecord | undefined) {
    const instance = this.#instances.get(key);
    if (instance === undefined) return this.#areOrdersLoaded ? undefined : "unknown";
    const { publication } = instance;
    const isLeftover = publication === "unknown" && stored?.fencingToken !== instance.fencingToken;
    return isLeftover ? undefined : publication;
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
