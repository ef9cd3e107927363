// The stable addresses of all workers on one machine, derived from the endpoint records.

import type { HostPort } from "../../../base/text/address.ts";
import { TunnelClient } from "../../../io/net/tunnel.ts";
import type { EndpointRecord, ListenerRecord } from "../../shared/model/endpoint-records.ts";
import type { RequestReport } from "../../shared/model/request-reports.ts";
import { DomainListener } from "./domain-listener.ts";
import { MachineProbe } from "./machine-probe.ts";
import { ServedDomains } from "./served-domains.ts";
import { SpoolSpace } from "./spool.ts";
import { closeTimeoutMs, StableAddress, type StableAddressDependencies } from "./stable-address.ts";

/** The new endpoint record of an instance, or its deletion. */
export interface Route {
  /** The key of the endpoint record. */
  readonly id: string;
  readonly agent: string;
  readonly worker: string;
  readonly record?: EndpointRecord | undefined;
  readonly modRevision: number;
}

/** Serves the stable addresses, in this process or in the forwarder. */
export interface Addresses {
  /** Applies changes. The first call must pass all routes, even if there are none. */
  update(routes: readonly Route[]): void;
  /** Called for each registration of an agent that other machines can reach, with its Caddy's address. */
  joinDoors?(agent: string, address: HostPort, lease: bigint): void;
  /** With `keepsServing`, the addresses stay open for the next agent if that is possible. */
  close(keepsServing: boolean): Promise<void>;
}

export type OnReport = (worker: string, report: ListenerRecord | undefined) => void;

export interface AddressTableDependencies
  extends Omit<StableAddressDependencies, "onChange" | "space" | "tunnels" | "probe"> {
  readonly onReport: OnReport;
  /** Receives the requests that a site has had since its previous report. */
  readonly onRequests?: ((report: RequestReport) => void) | undefined;
  /** The path for the `DomainListener`. Without one, domains are not served. */
  readonly siteSocket?: string | undefined;
}

export class AddressTable implements Addresses {
  readonly #machine: string;
  readonly #dependencies: AddressTableDependencies & Omit<StableAddressDependencies, "onChange">;
  readonly #addresses = new Map<string, StableAddress>();
  readonly #domains = new ServedDomains();
  #domainListener: DomainListener | undefined;

  constructor(machine: string, dependencies: AddressTableDependencies) {
    this.#machine = machine;
    const probe = new MachineProbe(dependencies);
    const shared = { space: new SpoolSpace(), tunnels: new TunnelClient(), probe };
    this.#dependencies = { ...dependencies, ...shared };
  }

  get isUnused(): boolean {
    return this.#addresses.size === 0;
  }

  update(routes: readonly Route[]): void {
    for (const { id, agent, worker, record, modRevision } of routes) {
      if ((record?.expose || record?.site) && !this.#addresses.has(worker)) this.#add(worker);
      this.#addresses.get(worker)?.update({ id, agent }, record, modRevision);
    }
    this.#domains.update(routes);
  }

  /** Opens the socket for Caddy. Call it once. */
  async listenForDomains(): Promise<void> {
    const { siteSocket } = this.#dependencies;
    if (siteSocket === undefined) return;
    this.#domainListener = new DomainListener(siteSocket, {
      ...this.#dependencies,
      domainOf: (host) => this.#domains.byHost.get(host),
      siteOf: (worker) => this.#addresses.get(worker)?.site,
      detourTo: ({ worker, port }) => this.#addresses.get(worker)?.detourTo(port),
    });
    await this.#domainListener.listener;
  }

  /** Calls `onRequests` for each site that has had requests. */
  reportRequests(): void {
    for (const address of this.#addresses.values()) this.#reportRequestsOf(address);
  }

  /** Makes clients reconnect where that loses no request. Returns the number of open connections. */
  shedConnections(): number {
    let count = this.#domainListener?.shedConnections() ?? 0;
    for (const address of this.#addresses.values()) count += address.shedConnections();
    return count;
  }

  async close(): Promise<void> {
    const closing = [...this.#addresses.values()].map((address) => address.close());
    await Promise.all([...closing, this.#domainListener?.close(closeTimeoutMs)]);
  }

  #reportRequestsOf({ recorder }: StableAddress): void {
    const report = recorder?.take();
    if (report) this.#dependencies.onRequests?.(report);
  }

  #add(worker: string): void {
    const onChange = () => {
      const isOver = address.isUnused && this.#addresses.get(worker) === address;
      if (isOver) {
        this.#reportRequestsOf(address);
        this.#addresses.delete(worker);
      }
      this.#dependencies.onReport(worker, this.#addresses.get(worker)?.report);
    };
    const machine = this.#machine;
    const address = new StableAddress({ worker, machine }, { ...this.#dependencies, onChange });
    this.#addresses.set(worker, address);
  }
}
