// The ready instances of one worker, as one agent's listener sees them. The pool connects to the
// least busy instance, and tries the others if that fails. It also keeps the idle connections that
// the requests of a site share.
//
// Invariant: a connection counts from before its dial until it closes, and a withdrawn instance has
// no idle connections. One that is missing from `busy` therefore gets no further data from this agent.
// The one exception is described at `isSuccessorAwaited`.

import { isDeepStrictEqual } from "node:util";
import { backoffDelayMs } from "../../../base/async/backoff.ts";
import { Wakeup } from "../../../base/async/wakeup.ts";
import { errorText } from "../../../base/error-text.ts";
import type { Logger } from "../../../base/log/logger.ts";
import { formatAddress, type HostPort } from "../../../base/text/address.ts";
import type { Connection, Network } from "../../../io/net/network.ts";
import type { TunnelClient } from "../../../io/net/tunnel.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { type ListenerRecord, maxFailingReported } from "../../shared/model/endpoint-records.ts";
import { openDetour } from "./detour.ts";
import type { MachineProbe } from "./machine-probe.ts";
import { ServerTraits } from "./server-traits.ts";
import type { SpoolSpace } from "./spool.ts";
import { TrafficHealth } from "./traffic-health.ts";

export interface BackendPoolDependencies {
  readonly network: Pick<Network, "connect">;
  readonly clock: Clock;
  readonly log: Logger;
  readonly space: SpoolSpace;
  readonly tunnels: TunnelClient;
  readonly probe: MachineProbe;
  /** Called when `busy` has shrunk, or `failing` or `isHolding` has changed. */
  readonly onChange: () => void;
}

/** Where and how the pool connects to an instance. */
export interface Target extends HostPort {
  /** Set if the address is a tunnel. See `EndpointRecord.tunnel`. */
  readonly tunnel?: { readonly key: string; readonly service: string };
  /** Whether the address serves a site on another machine. */
  readonly isRemoteSite?: boolean;
}

export interface InstanceRef {
  /** The key of the instance's endpoint record. */
  readonly id: string;
  readonly agent: string;
  readonly generation?: number;
}

/**
 * A connection to an instance. Its user must set the handler at once, and call `release`. The chunks
 * that the handler receives last only for the call.
 */
export interface Upstream {
  readonly connection: Connection;
  readonly instance: InstanceRef &
    Pick<Backend, "speaksHttp" | "health" | "traits" | "isWithdrawn">;
  /** Closes the connection, or keeps it for `takeIdle` if it is between two exchanges. */
  readonly release: (isReusable?: boolean) => void;
  /** Notes that the exchange has no natural end, as with a WebSocket. It lasts until `release`. */
  readonly noteEndless: () => void;
}

export interface ConnectOptions {
  readonly isCancelled: () => boolean;
  /**
   * An instance to try last, because it has just dropped a request. Other agents' instances are
   * tried first, because those of a lost agent all stop at the same moment, and a process that is
   * exiting still accepts connections.
   */
  readonly avoid?: InstanceRef | undefined;
  /** Prefers the instance with the lowest result to the least busy one. */
  readonly rank?: ((instance: InstanceRef) => number) | undefined;
  /** A result of `otherGenerations`. It is tried once, and no other instance is tried. */
  readonly only?: InstanceRef | undefined;
  /** Called if the instance is withdrawn while it has this connection. */
  readonly onWithdrawn: () => void;
  /** Called if the instance no longer exists, or its machine does not answer. */
  readonly onLost: () => void;
}

/** One connection, from before its dial until it closes. It has no user while it is idle. */
interface Link {
  user: ConnectOptions | undefined;
  upstream: Upstream | undefined;
  idleSinceMs: number;
  /** The front door through which the connection leads, if it takes the detour. */
  readonly detour: HostPort | undefined;
}

interface Backend extends InstanceRef {
  readonly address: Target;
  /** Requests must not change this set. The garbage of a busy Set survives minor collections. */
  readonly links: Set<Link>;
  /** The links of `Upstream.noteEndless`. */
  readonly endless: Set<Link>;
  /** The links without a user, oldest first. */
  readonly idle: Link[];
  idleTimer?: Timer | undefined;
  /** Users set it at the first HTTP response. */
  speaksHttp?: boolean;
  readonly health: TrafficHealth;
  readonly traits: ServerTraits;
  /** See `EndpointRecord.isSuspect`. */
  isFrozen?: boolean;
  /** Why the latest dial has failed. */
  dialError?: string | undefined;
  /** Whether the instance is no longer ready. */
  isWithdrawn: boolean;
  /** Whether the instance is withdrawn, but still serves files that other generations lack. */
  isLingering?: boolean;
  isWatched?: boolean;
  /** Whether the instance's machine has missed its last probe. It is then tried last. */
  isUnreachable?: boolean;
  /** The front door through which an unreachable instance is dialled. See detour.ts. */
  detour?: HostPort | undefined;
  failures: number;
  /** Until this time, the instance is tried last. */
  suspectUntilMs: number;
  /** Breaks ties, so that sequential connections rotate. */
  lastTurn: number;
}

const dialTimeoutMs = 2_000;
/** How long a client waits for an instance, unless one is known to be on its way. */
const usualWaitMs = 10_000;
/**
 * How many clients may wait longer than that. Further ones fail after the usual time, so that one
 * slow start cannot use up the connections and the memory that all sites share.
 */
const maxLongWaits = 1_000;
/** How long a browser may take to request the scripts of a page from a draining instance. */
const lingerMs = 3_000;
const redialMs = 200;
/** Twice this is shorter than the keep-alive timeouts of servers (Gunicorn has 2 s). */
const idleMs = 500;
const suspicion = { initialMs: 1_000, maxMs: 30_000 } as const;

export class BackendPool {
  /** How long a client may wait while an instance is being replaced. See `EndpointRecord.waitMs`. */
  replacementWaitMs = 0;
  /**
   * Whether the only instance must stop before its successor starts. Endless exchanges then do not
   * make it `busy`, because every other client would wait for them until the drain times out.
   */
  isSuccessorAwaited = false;
  readonly #worker: string;
  readonly #dependencies: BackendPoolDependencies;
  readonly #ready = new Map<string, Backend>();
  readonly #withdrawn = new Set<Backend>();
  readonly #added = new Wakeup();
  readonly #served = { count: 0 };
  #turn = 0;
  #longWaits = 0;
  #asking: Promise<void> | undefined;

  constructor(worker: string, dependencies: BackendPoolDependencies) {
    this.#worker = worker;
    this.#dependencies = dependencies;
  }

  /** The ids of the withdrawn instances that still have connections. */
  get busy(): string[] {
    return [...this.#withdrawn].filter((it) => !this.#isDispensable(it)).map(({ id }) => id);
  }

  /** See `ListenerRecord.failing`. */
  get failing(): ListenerRecord["failing"] {
    const all = [...this.#ready.values()].flatMap(({ id, health: { verdict } }) =>
      verdict ? { id, ...verdict } : [],
    );
    return all.length > 0 ? all.slice(0, maxFailingReported) : undefined;
  }

  /** See `ListenerRecord.isHolding`. */
  get isHolding(): true | undefined {
    return (this.replacementWaitMs > 0 && this.#longWaits < maxLongWaits) || undefined;
  }

  hasReady(generation: number): boolean {
    return [...this.#ready.values()].some((it) => it.generation === generation);
  }

  /** Explains why `connect` has found no instance. */
  get obstacle(): string {
    const error = [...this.#ready.values()].find((it) => it.dialError)?.dialError;
    return error ? `no instance accepts connections: ${error}` : "no instance is ready";
  }

  /** Whether a chunked request must wait for its length. See server-traits.ts. */
  get needsLength(): boolean {
    return [...this.#ready.values()].some(({ traits }) => traits.needsLength);
  }

  /** Asks an instance for a response, unless a ready one has sent any. Concurrent calls share the request. */
  async learnTraits(host: string): Promise<void> {
    if ([...this.#ready.values()].some(({ traits }) => traits.isKnown)) return;
    const ask = async () => {
      const upstream = await this.connect({
        isCancelled: () => false,
        onWithdrawn() {},
        onLost() {},
      });
      await upstream?.instance.traits.ask(upstream.connection, host, this.#dependencies.clock);
      upstream?.release();
      this.#asking = undefined;
    };
    this.#asking ??= ask();
    await this.#asking;
  }

  /** Sets the address of a ready instance, or withdraws the instance if `address` is undefined. */
  set(instance: InstanceRef, address: Target | undefined, lingers = false): void {
    const { id } = instance;
    const before = this.#ready.get(id);
    if (isDeepStrictEqual(before?.address, address)) return;
    this.#ready.delete(id);
    if (address) {
      const unused = { isWithdrawn: false, failures: 0, suspectUntilMs: 0, lastTurn: 0 };
      const seen = {
        health: new TrafficHealth({ ...this.#dependencies, served: this.#served }),
        traits: new ServerTraits(),
      };
      const links = { links: new Set<Link>(), endless: new Set<Link>(), idle: [] };
      this.#ready.set(id, { ...instance, address, ...seen, ...links, ...unused });
      this.#added.wake();
    }
    if (!before) return;
    before.isWithdrawn = true;
    for (const { upstream } of before.idle.splice(0)) upstream?.release();
    if (lingers && before.lastTurn > 0) {
      before.isLingering = true;
      this.#dependencies.clock.setTimer(lingerMs, () => {
        before.isLingering = false;
        this.#forgetIfDrained(before);
      });
    }
    if (before.links.size > 0 || before.isLingering) this.#withdrawn.add(before);
    for (const { user } of [...before.links]) user?.onWithdrawn();
  }

  /** A frozen instance keeps its connections, but it is tried last. */
  setFrozen({ id }: InstanceRef, isFrozen: boolean): void {
    const backend = this.#ready.get(id);
    if (backend) backend.isFrozen = isFrozen;
  }

  setDetour(id: string, door: HostPort | undefined): void {
    const backend = this.#ready.get(id);
    if (backend) backend.detour = door;
  }

  /** Withdraws an instance that no longer exists. If its machine died, its connections stay open. */
  delete(instance: InstanceRef): void {
    this.set(instance, undefined);
    const lost = [...this.#withdrawn].filter(({ id }) => id === instance.id);
    for (const backend of lost) backend.isLingering = false;
    for (const { user } of lost.flatMap(({ links }) => [...links])) user?.onLost();
  }

  /** Returns one instance of each generation other than that of `instance`. */
  otherGenerations(instance: InstanceRef): InstanceRef[] {
    const others = this.#usable().filter(({ generation }) => generation !== instance.generation);
    others.sort((a, b) => b.suspectUntilMs - a.suspectUntilMs);
    return [...new Map(others.map((backend) => [backend.generation, backend])).values()];
  }

  /** Returns an idle connection to the instance that `connect` would choose, if there is one. */
  takeIdle(options: ConnectOptions): Upstream | undefined {
    const backend = this.#pick(options);
    const link = backend?.idle.pop();
    if (!backend || !link) return undefined;
    link.user = options;
    backend.lastTurn = ++this.#turn;
    return link.upstream;
  }

  /** Resolves to undefined if no instance accepts the connection in time, or the user cancels. */
  async connect(options: ConnectOptions): Promise<Upstream | undefined> {
    if (options.only) {
      const backend = this.#usable().find((one) => one === options.only);
      return backend && this.#dial(backend, options);
    }
    const { clock } = this.#dependencies;
    const startMs = clock.now();
    let deadlineMs = startMs + usualWaitMs;
    const hasTime = () => {
      // The extension outlasts the replacement, because the client has yet to connect by then.
      const extendedMs = Math.min(startMs + this.replacementWaitMs, clock.now() + usualWaitMs);
      deadlineMs = Math.max(deadlineMs, extendedMs);
      return clock.now() < deadlineMs;
    };
    const isEarly = () => hasTime() && clock.now() < startMs + usualWaitMs;
    const upstream = await this.#connectWhile(isEarly, options);
    if (upstream || this.#longWaits >= maxLongWaits) return upstream;
    if (++this.#longWaits === maxLongWaits) this.#dependencies.onChange();
    return this.#connectWhile(hasTime, options).finally(() => this.#longWaits--);
  }

  async #connectWhile(hasTime: () => boolean, options: ConnectOptions) {
    const { clock } = this.#dependencies;
    const tried = new Set<Backend>();
    while (!options.isCancelled() && hasTime()) {
      const backend = this.#pick(options, tried);
      if (backend === undefined) {
        await this.#added.waitAtMost(clock, redialMs);
        tried.clear();
        continue;
      }
      tried.add(backend);
      const upstream = await this.#dial(backend, options);
      if (upstream) return upstream;
    }
    return undefined;
  }

  #usable(): Backend[] {
    return [...[...this.#withdrawn].filter((one) => one.isLingering), ...this.#ready.values()];
  }

  /** Whether a withdrawn instance may stop although it has connections. */
  #isDispensable({ isWithdrawn, links, endless }: Backend): boolean {
    return isWithdrawn && this.isSuccessorAwaited && links.size === endless.size;
  }

  #forgetIfDrained(backend: Backend): void {
    if (backend.links.size > 0 || backend.isLingering) return;
    if (this.#withdrawn.delete(backend)) this.#dependencies.onChange();
  }

  #pick({ avoid, rank }: ConnectOptions, tried?: ReadonlySet<Backend>): Backend | undefined {
    const isSuspect = ({ id, suspectUntilMs, isUnreachable = false }: Backend) =>
      id === avoid?.id || isUnreachable || suspectUntilMs > this.#dependencies.clock.now();
    const lacksDetour = ({ isUnreachable = false, suspectUntilMs }: Backend) =>
      isUnreachable && suspectUntilMs > this.#dependencies.clock.now();
    const isSibling = ({ agent }: Backend) => agent === avoid?.agent;
    const compare = (a: Backend, b: Backend) =>
      Number(a.isFrozen ?? false) - Number(b.isFrozen ?? false) ||
      Number(isSuspect(a)) - Number(isSuspect(b)) ||
      Number(lacksDetour(a)) - Number(lacksDetour(b)) ||
      Number(a.health.isFailing) - Number(b.health.isFailing) ||
      Number(isSibling(a)) - Number(isSibling(b)) ||
      (rank ? rank(a) - rank(b) : 0) ||
      a.links.size - a.idle.length - (b.links.size - b.idle.length) ||
      a.lastTurn - b.lastTurn;
    let best: Backend | undefined;
    for (const backend of this.#ready.values()) {
      if (!tried?.has(backend) && (!best || compare(backend, best) < 0)) best = backend;
    }
    return best;
  }

  async #dial(backend: Backend, user: ConnectOptions): Promise<Upstream | undefined> {
    const { clock } = this.#dependencies;
    const detour = backend.isUnreachable ? backend.detour : undefined;
    const link: Link = { user, upstream: undefined, idleSinceMs: 0, detour };
    backend.links.add(link);
    backend.lastTurn = ++this.#turn;
    // Some other servers, such as MySQL, would ban the source of a probe's empty connections.
    const mayProbe = backend.address.tunnel || backend.address.isRemoteSite;
    if (mayProbe && !backend.isWatched) void this.#watch(backend);
    const abort = new AbortController();
    const timer = clock.setTimer(dialTimeoutMs, () => abort.abort(new Error("timed out")));
    const connection = await this.#open(backend.address, abort.signal, detour).catch(
      (error: unknown) => this.#noteFailure(backend, error),
    );
    timer.cancel();
    const close = () => {
      connection?.destroy();
      const wasEndless = backend.endless.delete(link);
      backend.links.delete(link);
      if (backend.idle.includes(link)) backend.idle.splice(backend.idle.indexOf(link), 1);
      if (!wasEndless && this.#isDispensable(backend)) this.#dependencies.onChange();
      this.#forgetIfDrained(backend);
    };
    if (!connection || (backend.isWithdrawn && !user.only) || user.isCancelled())
      return void close();
    backend.failures = 0;
    backend.dialError = undefined;
    backend.suspectUntilMs = 0;
    const idleHandler = { onData: close, onWritable: close, onEnd: close, onClose: close };
    const release = (isReusable = false) => {
      link.user = undefined;
      connection.handler = idleHandler;
      if (!isReusable || backend.isWithdrawn || (detour && !backend.isUnreachable)) return close();
      if (backend.endless.size > 0) backend.endless.delete(link);
      connection.resume();
      link.idleSinceMs = clock.now();
      backend.idle.push(link);
      backend.idleTimer ??= clock.setTimer(idleMs, () => this.#closeIdle(backend));
    };
    const noteEndless = () => {
      backend.endless.add(link);
      if (this.#isDispensable(backend)) this.#dependencies.onChange();
    };
    link.upstream = { connection, instance: backend, release, noteEndless };
    return link.upstream;
  }

  async #open({ host, port, tunnel }: Target, signal: AbortSignal, detour?: HostPort) {
    const { network, space, tunnels } = this.#dependencies;
    if (!tunnel) return network.connect({ host, port, signal, proxyBuffer: space.readBuffer });
    const plain = await (detour
      ? openDetour(detour, { worker: this.#worker, port }, network, signal)
      : network.connect({ host, port, signal }));
    return tunnels.open(plain, tunnel.key, tunnel.service, signal);
  }

  /**
   * Probes an instance's machine while the instance has connections, and then until the machine
   * answers again. HTTP connections to a silent machine are closed, so that their requests are
   * repeated or fail. Other protocols keep theirs, which survive a short partition.
   */
  async #watch(backend: Backend): Promise<void> {
    const { probe, log } = this.#dependencies;
    const { address, links } = backend;
    backend.isWatched = true;
    while (links.size > 0 || (backend.isUnreachable && !backend.isWithdrawn)) {
      const wasUnreachable = backend.isUnreachable;
      backend.isUnreachable = !(await probe.isReachable(address));
      if (!backend.isUnreachable) continue;
      const error = new Error(`the machine at ${address.host} does not answer`);
      if (!wasUnreachable) log.warn(`avoiding an instance of ${this.#worker}: ${error.message}`);
      for (const { user, upstream } of [...links].filter(({ detour }) => !detour)) {
        if (address.isRemoteSite || backend.speaksHttp) upstream?.connection.destroy(error);
        else user?.onLost();
      }
      const detoured = [...links].filter(({ detour }) => detour);
      if (detoured[0]?.detour && !(await probe.isReachable(detoured[0].detour)))
        for (const { upstream } of detoured) upstream?.connection.destroy(error);
    }
    backend.isWatched = false;
  }

  #closeIdle(backend: Backend): void {
    const { clock } = this.#dependencies;
    const { idle } = backend;
    while (idle[0] && idle[0].idleSinceMs <= clock.now() - idleMs) idle[0].upstream?.release();
    backend.idleTimer = idle[0] && clock.setTimer(idleMs, () => this.#closeIdle(backend));
  }

  #noteFailure(backend: Backend, error: unknown): undefined {
    const { clock, log } = this.#dependencies;
    backend.dialError = errorText(error);
    // The dials of a burst of clients fail together, and count as one failure.
    if (backend.suspectUntilMs > clock.now()) return;
    backend.suspectUntilMs = clock.now() + backoffDelayMs(suspicion, backend.failures++);
    if (backend.failures > 1 || backend.isWithdrawn) return;
    const address = formatAddress(backend.address.host, backend.address.port);
    log.warn(`cannot reach a ready instance of ${this.#worker} at ${address}: ${errorText(error)}`);
  }
}
