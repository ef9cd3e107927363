// Listens on the stable address of one worker, and forwards to its ready instances. Everything is
// derived from the endpoint records of the worker's instances, so it needs no planner, and it
// continues with the last known records while the store is unreachable.
//
// If the address is in use, the bind is retried. That is also how the agents on one machine share
// an address: one listens, and another takes over when it exits. SO_REUSEPORT is not an
// alternative. Node 20 lacks it, and it would silently share the port with unrelated programs.
//
// It also listens on the tunnels of the instances on this machine, through which other machines
// reach them. A tunnel has the port number of its instance's lock (instance/port-allocator.ts), but
// on the advertised address instead of on loopback. It is therefore free, and inside the range that
// firewalls already admit. Only that instance's key opens it, and it leads only to that instance.

import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import { errorText } from "../../../base/error-text.ts";
import { formatAddress, type HostPort, hostOf } from "../../../base/text/address.ts";
import type { Connection, Network, NetworkListener } from "../../../io/net/network.ts";
import { TunnelServer } from "../../../io/net/tunnel.ts";
import type { EndpointRecord, ListenerRecord } from "../../shared/model/endpoint-records.ts";
import { loopback } from "../../shared/model/ports.ts";
import { issuerWorker, type Site } from "../../shared/model/site.ts";
import {
  BackendPool,
  type BackendPoolDependencies,
  type InstanceRef,
  type Target,
} from "./backend-pool.ts";
import { upgradingNetwork } from "./detour.ts";
import { ForwardedConnection } from "./forwarded-connection.ts";
import type { Head } from "./message-reader.ts";
import { RequestRecorder } from "./request-recorder.ts";
import { byPrecedence } from "./served-domains.ts";
import { routeRequest, type ServedSite } from "./site-request.ts";
import { type SiteRules, siteRules } from "./site-rules.ts";
import { StickySessions } from "./sticky-sessions.ts";

export interface StableAddressOptions {
  readonly worker: string;
  /** Identifies this agent's machine. See `EndpointRecord.machine`. */
  readonly machine: string;
}

export interface StableAddressDependencies extends BackendPoolDependencies {
  readonly network: Network;
  /** Called when `report` may have changed. */
  readonly onChange: () => void;
}

type OpenConnection = Pick<ForwardedConnection, "isSite" | "endWhenIdle" | "destroy">;
type WantedAddress = HostPort & { readonly isTunnel?: boolean };

interface Binding {
  readonly isTunnel?: boolean | undefined;
  readonly listener?: NetworkListener;
  readonly error?: { readonly code: string; readonly message: string };
}

/** Maximum number of client connections. Further ones are closed immediately. */
const maxConnections = 10_000;
const rebindMs = 200;
/** An address stays open this long without instances, in case the last one is only moving. */
const lingerMs = 1_000;
/** How long the requests in flight may take when the agent exits. */
export const closeTimeoutMs = 2_000;

export class StableAddress {
  /** Relayed certificate challenges belong to no app, and are not recorded. */
  readonly recorder: RequestRecorder | undefined;
  readonly #options: StableAddressOptions;
  readonly #dependencies: StableAddressDependencies;
  readonly #pool: BackendPool;
  /** The Caddys of the other machines that have the static files of the serving generation. */
  readonly #copies: BackendPool;
  readonly #endpoints = new Map<string, EndpointRecord>();
  readonly #bindings = new Map<string, Binding>();
  readonly #connections = new Set<OpenConnection>();
  readonly #wakeup: AutoResetEvent;
  #binding: Promise<void> | undefined;
  /** The setting of the newest ready generation. */
  #site: Site | undefined;
  #rules: SiteRules | undefined;
  readonly #sessions: StickySessions;
  #tunnels: TunnelServer | undefined;
  #revision = 0;
  #isClosed = false;

  constructor(options: StableAddressOptions, dependencies: StableAddressDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#wakeup = new AutoResetEvent(dependencies.clock);
    this.#sessions = new StickySessions(options.worker, dependencies.clock);
    if (options.worker !== issuerWorker)
      this.recorder = new RequestRecorder(options.worker, dependencies);
    this.#pool = new BackendPool(options.worker, dependencies);
    this.#copies = new BackendPool(options.worker, dependencies);
  }

  /** Whether there are no instances, listeners or connections left. */
  get isUnused(): boolean {
    return this.#binding === undefined && this.#connections.size === 0;
  }

  /** The record for this agent's listener key, or undefined if there should be none. */
  get report(): ListenerRecord | undefined {
    if (this.#endpoints.size === 0 || this.#isClosed) return undefined;
    const addresses = [...this.#bindings]
      .filter(([, { isTunnel }]) => !isTunnel)
      .map(([address, { error }]) => ({ address, error }));
    const { machine } = this.#options;
    const outage = this.recorder?.outage;
    const { busy, failing, isHolding } = this.#pool;
    return { machine, addresses, revision: this.#revision, busy, outage, failing, isHolding };
  }

  /** Applies the new record of an instance, or its deletion. */
  update(instance: InstanceRef, record: EndpointRecord | undefined, modRevision: number): void {
    // Earlier failures say nothing about the first ready instance of a generation.
    if (record?.state === "ready" && !this.#pool.hasReady(record.generation))
      this.recorder?.endOutage();
    if (record?.expose || record?.site) this.#endpoints.set(instance.id, record);
    else this.#endpoints.delete(instance.id);
    if (record?.state === "draining") this.#revision = Math.max(this.#revision, modRevision);
    const newest = this.#byGeneration().at(-1);
    if (newest) this.#site = newest.site;
    this.#rules = siteRules([...this.#endpoints.values()], this.#options.machine);
    const generations = new Set([...this.#endpoints.values()].map((it) => it.generation));
    this.#sessions.setsCookies = this.#endpoints.size > generations.size;
    const waits = [...this.#endpoints.values()].map((it) => it.waitMs ?? 0);
    this.#pool.replacementWaitMs = Math.max(0, ...waits);
    const isAwaited = newest?.hasShortDrain === true && this.#endpoints.size === 1;
    this.#pool.isSuccessorAwaited = isAwaited;
    if (record) {
      const { generation, state } = record;
      // The successor of a single instance starts only after its stop, so lingering would only delay it.
      const lingers = this.#site && state === "draining" && !isAwaited;
      const target = state === "ready" ? this.#targetOf(record, "port") : undefined;
      this.#pool.set({ ...instance, generation }, target, lingers);
      this.#pool.setFrozen(instance, record.isSuspect === true);
      this.#pool.setDetour(instance.id, record.detour);
    } else this.#pool.delete(instance);
    this.#updateCopies(instance.id);
    this.#wakeup.set();
    if (!this.#isClosed) this.#binding ??= this.#keepBound();
    this.#dependencies.onChange();
  }

  /** What a request needs to know about the worker as a site. */
  get site(): ServedSite {
    const sessions = this.#site?.sticky === false ? undefined : this.#sessions;
    return {
      pool: this.#pool,
      copies: this.#copies,
      sessions,
      rules: this.#rules,
      settings: this.#site ?? {},
      recorder: this.recorder,
    };
  }

  /** Returns a site that leads to a tunnel on this machine, if its instance serves a domain. See detour.ts. */
  detourTo(port: number): ServedSite | undefined {
    const record = this.#tunnelled().find((it) => it.tunnel?.port === port);
    if (!record?.site?.domains?.length) return undefined;
    // If another program has taken the port, the detour would open that program to the public.
    if (!this.#bindings.get(formatAddress(record.host, port))?.listener) return undefined;
    // A detour needs no key until its handshake, so it must leave room for the private network.
    if (this.#connections.size >= maxConnections / 2) return undefined;
    const network = upgradingNetwork(this.#dependencies.network);
    const pool = new BackendPool(this.#options.worker, { ...this.#dependencies, network });
    pool.set({ id: "", agent: "" }, { host: record.host, port });
    const unused = { sessions: undefined, rules: undefined, recorder: undefined };
    return { pool, copies: pool, settings: {}, ...unused };
  }

  /** Ends the connections of a site after their next response. Returns how many of any kind are open. */
  shedConnections(): number {
    for (const connection of this.#connections) if (connection.isSite) connection.endWhenIdle();
    return this.#connections.size;
  }

  /** Frees the address at once, for another agent, and lets the requests in flight finish. */
  async close(): Promise<void> {
    const { clock } = this.#dependencies;
    this.#isClosed = true;
    this.#wakeup.set();
    await this.#binding;
    for (const connection of this.#connections) connection.endWhenIdle();
    const endMs = clock.now() + closeTimeoutMs;
    while (this.#connections.size > 0 && clock.now() < endMs) {
      await this.#wakeup.wait(endMs - clock.now());
    }
    for (const connection of this.#connections) connection.destroy();
  }

  #byGeneration(): EndpointRecord[] {
    return [...this.#endpoints.values()].sort(byPrecedence);
  }

  #updateCopies(changedId: string): void {
    const wanted = this.#rules?.remoteCopy;
    for (const id of [changedId, ...this.#endpoints.keys()]) {
      const record = this.#endpoints.get(id);
      const hasCopy = wanted && record?.files === wanted.files && record?.state === wanted.state;
      this.#copies.set({ id, agent: id }, hasCopy ? this.#targetOf(record, "files") : undefined);
      this.#copies.setDetour(id, record?.detour);
    }
  }

  /** `service` is "port" for the instance itself, or "files" for the Caddy that has its static files. */
  #targetOf(record: EndpointRecord, service: string): Target | undefined {
    const { port, tunnel, machine, filesAt } = record;
    const host = machine === this.#options.machine ? loopback : record.host;
    const address = service === "files" ? filesAt : port ? { host, port } : undefined;
    if (!address || machine === this.#options.machine) return address;
    const way = tunnel ? { host, port: tunnel.port, tunnel: { ...tunnel, service } } : address;
    return host === loopback ? undefined : { ...way, isRemoteSite: record.site !== undefined };
  }

  /** The records of the instances whose tunnels are on this machine. */
  #tunnelled(): EndpointRecord[] {
    const { machine } = this.#options;
    return [...this.#endpoints.values()].filter((it) => it.tunnel && it.machine === machine);
  }

  async #keepBound(): Promise<void> {
    const { clock, onChange } = this.#dependencies;
    let emptySinceMs: number | undefined;
    while (!this.#isClosed) {
      if (this.#endpoints.size > 0) {
        emptySinceMs = undefined;
        await this.#bind(this.#wantedAddresses());
        const isBound = [...this.#bindings.values()].every(({ listener }) => listener);
        await this.#wakeup.wait(isBound ? undefined : rebindMs);
        continue;
      }
      emptySinceMs ??= clock.now();
      const leftMs = emptySinceMs + lingerMs - clock.now();
      await this.#wakeup.wait(Math.max(0, leftMs));
      if (leftMs <= 0 && this.#endpoints.size === 0) break;
    }
    for (const { listener } of this.#bindings.values()) void listener?.close();
    this.#bindings.clear();
    for (const connection of this.#connections) connection.endWhenIdle();
    this.#binding = undefined;
    onChange();
  }

  /**
   * During an update that changes the port, both ports are open. If it changes only the host, the
   * newest ready generation decides, because a wildcard address conflicts with every other one.
   */
  #wantedAddresses(): Map<string, WantedAddress> {
    const byPort = new Map<number, WantedAddress>();
    for (const { host, tunnel: { port = 0 } = {} } of this.#tunnelled())
      byPort.set(port, { host, port, isTunnel: true });
    for (const { expose } of this.#byGeneration()) if (expose) byPort.set(expose.port, expose);
    return new Map([...byPort.values()].map((one) => [formatAddress(one.host, one.port), one]));
  }

  async #bind(wanted: ReadonlyMap<string, WantedAddress>): Promise<void> {
    const { network, log, space, onChange } = this.#dependencies;
    for (const [text, { listener }] of this.#bindings) {
      if (wanted.has(text)) continue;
      this.#bindings.delete(text);
      await listener?.close();
      onChange();
    }
    for (const [text, { isTunnel, ...address }] of wanted) {
      const before = this.#bindings.get(text);
      if (before?.listener) continue;
      const proxyBuffer = isTunnel ? undefined : space.readBuffer;
      const options = { ...address, exclusive: true, proxyBuffer };
      const binding = await network
        .listen(options, (client) => this.#accept(client, isTunnel))
        .then(
          (listener): Binding => ({ listener }),
          (error: NodeJS.ErrnoException): Binding => ({
            error: { code: error.code ?? "", message: errorText(error) },
          }),
        );
      this.#bindings.set(text, { ...binding, isTunnel });
      if (binding.error && binding.error.message === before?.error?.message) continue;
      const what = `${text} for ${this.#options.worker}`;
      if (binding.error) log.info(`waiting to listen on ${what}: ${binding.error.message}`);
      else if (!isTunnel) log.info(`listening on ${what}`);
      onChange();
    }
  }

  #accept(client: Connection, isTunnel = false): void {
    if (this.#connections.size >= maxConnections) return client.destroy();
    const { clock, space, onChange } = this.#dependencies;
    const onClose = (connection: OpenConnection) => {
      this.#connections.delete(connection);
      if (this.#isClosed) this.#wakeup.set();
      if (this.isUnused) onChange();
    };
    if (isTunnel) return this.#acceptTunnel(client, onClose);
    const address = hostOf(client.remoteAddress).replace(/^::ffff:/, "");
    const route = (request: Head) => routeRequest(request, this.site, address);
    const target = this.#site ? { route } : { pool: this.#pool };
    this.#connections.add(new ForwardedConnection(client, { ...target, clock, space, onClose }));
  }

  /** The forwarder at the other end knows when the connection is idle, and closes it then. */
  #acceptTunnel(client: Connection, onClose: (connection: OpenConnection) => void): void {
    const { network, clock, space } = this.#dependencies;
    const recordAt = (port: number) => this.#tunnelled().find((it) => it.tunnel?.port === port);
    this.#tunnels ??= new TunnelServer({
      clock,
      keyOf: (port) => recordAt(port)?.tunnel?.key,
      connect: async (port, service) => {
        const record = recordAt(port);
        const target = record && this.#targetOf(record, service);
        return target && network.connect({ ...target, proxyBuffer: space.readBuffer });
      },
    });
    const stream = this.#tunnels.accept(client);
    const connection = { isSite: false, endWhenIdle() {}, destroy: () => void stream.destroy() };
    this.#connections.add(connection);
    stream.once("close", () => onClose(connection));
  }
}
