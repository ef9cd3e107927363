// The ready instances of one worker, as one agent's listener sees them. The pool connects to the
// least busy instance, and tries the others if that fails.
//
// Invariant: a connection counts from before its dial until its release. A withdrawn instance that
// is missing from `busy` therefore gets no further data from this agent.

import { backoffDelayMs } from "../../base/async/backoff.ts";
import { Wakeup } from "../../base/async/wakeup.ts";
import { errorText } from "../../base/error-text.ts";
import type { Logger } from "../../base/log/logger.ts";
import { formatAddress, type HostPort } from "../../base/text/address.ts";
import type { Connection, Network } from "../../io/net/network.ts";
import type { Clock } from "../../io/time/clock.ts";

export interface BackendPoolDependencies {
  readonly network: Pick<Network, "connect">;
  readonly clock: Clock;
  readonly log: Logger;
  /** Called when a withdrawn instance has lost its last connection. */
  readonly onDrained: () => void;
}

export interface InstanceRef {
  /** The key of the instance's endpoint record. */
  readonly id: string;
  readonly agent: string;
  readonly generation?: number;
}

/** A connection to an instance. Its user must set the handler at once, and call `release`. */
export interface Upstream<Link = Connection> {
  readonly connection: Link;
  readonly instance: InstanceRef;
  /** Whether the instance is no longer ready. */
  readonly isWithdrawn: () => boolean;
  /** Closes the connection. */
  readonly release: () => void;
}

export interface ConnectOptions {
  readonly signal: AbortSignal;
  /**
   * An instance to try last, because it has just dropped a request. Other agents' instances are
   * tried first, because those of a lost agent all stop at the same moment, and a process that is
   * exiting still accepts connections.
   */
  readonly avoid?: InstanceRef | undefined;
  /** Prefers the instance with the lowest result to the least busy one. */
  readonly rank?: ((instance: InstanceRef) => number) | undefined;
  /** A result of `otherGenerations`. It is tried once, and no other instance is tried. */
  readonly only?: InstanceRef;
  /** Called if the instance is withdrawn while it has this connection. */
  readonly onWithdrawn?: () => void;
  /** Called after `onWithdrawn` if the instance no longer exists. */
  readonly onLost: () => void;
}

interface Closable {
  destroy(): void;
}

type Dial<Link> = (address: HostPort, signal: AbortSignal) => Promise<Link>;

interface Backend extends InstanceRef {
  readonly address: HostPort;
  /** One element for each connection, including those that are being dialled. */
  readonly users: Set<ConnectOptions>;
  isWithdrawn: boolean;
  /** Whether the instance is withdrawn, but still serves files that other generations lack. */
  isLingering?: boolean;
  failures: number;
  /** Until this time, the instance is tried last. */
  suspectUntilMs: number;
  /** Breaks ties, so that sequential connections rotate. */
  lastTurn: number;
}

const dialTimeoutMs = 2_000;
/** How long a client waits for an instance, for example during a `stop-first` update. */
const maxWaitMs = 10_000;
/** How long a browser may take to request the scripts of a page from a draining instance. */
const lingerMs = 3_000;
const redialMs = 200;
const suspicion = { initialMs: 1_000, maxMs: 30_000 } as const;

export class BackendPool {
  readonly #worker: string;
  readonly #dependencies: BackendPoolDependencies;
  readonly #ready = new Map<string, Backend>();
  readonly #withdrawn = new Set<Backend>();
  readonly #added = new Wakeup();
  #turn = 0;

  constructor(worker: string, dependencies: BackendPoolDependencies) {
    this.#worker = worker;
    this.#dependencies = dependencies;
  }

  /** The ids of the withdrawn instances that still have connections. */
  get busy(): string[] {
    return [...this.#withdrawn].map(({ id }) => id);
  }

  /** Sets the address of a ready instance, or withdraws the instance if `address` is undefined. */
  set(instance: InstanceRef, address: HostPort | undefined, lingers = false): void {
    const { id } = instance;
    const before = this.#ready.get(id);
    if (before?.address.host === address?.host && before?.address.port === address?.port) return;
    this.#ready.delete(id);
    if (address) {
      const unused = { isWithdrawn: false, failures: 0, suspectUntilMs: 0, lastTurn: 0 };
      this.#ready.set(id, { ...instance, address, users: new Set(), ...unused });
      this.#added.wake();
    }
    if (!before) return;
    before.isWithdrawn = true;
    if (lingers && before.lastTurn > 0) {
      before.isLingering = true;
      this.#dependencies.clock.setTimer(lingerMs, () => {
        before.isLingering = false;
        this.#forgetIfDrained(before);
      });
    }
    if (before.users.size > 0 || before.isLingering) this.#withdrawn.add(before);
    for (const user of [...before.users]) user.onWithdrawn?.();
  }

  /** Withdraws an instance that no longer exists. If its machine died, its connections stay open. */
  delete(instance: InstanceRef): void {
    this.set(instance, undefined);
    const lost = [...this.#withdrawn].filter(({ id }) => id === instance.id);
    for (const backend of lost) backend.isLingering = false;
    for (const user of lost.flatMap(({ users }) => [...users])) user.onLost();
  }

  /** Returns one instance of each generation other than that of `instance`. */
  otherGenerations(instance: InstanceRef): InstanceRef[] {
    const others = this.#usable().filter(({ generation }) => generation !== instance.generation);
    others.sort((a, b) => b.suspectUntilMs - a.suspectUntilMs);
    return [...new Map(others.map((backend) => [backend.generation, backend])).values()];
  }

  /** Resolves to undefined if no instance accepts the connection in time, or the signal aborts. */
  connect(options: ConnectOptions): Promise<Upstream | undefined> {
    const { network } = this.#dependencies;
    return this.connectWith((address, signal) => network.connect({ ...address, signal }), options);
  }

  /** Like `connect`, for another kind of connection. */
  async connectWith<Link extends Closable>(
    dial: Dial<Link>,
    options: ConnectOptions,
  ): Promise<Upstream<Link> | undefined> {
    if (options.only) {
      const backend = this.#usable().find((one) => one === options.only);
      return backend && this.#dial(dial, backend, options);
    }
    const { clock } = this.#dependencies;
    const { signal } = options;
    const deadlineMs = clock.now() + maxWaitMs;
    const tried = new Set<Backend>();
    while (!signal.aborted && clock.now() < deadlineMs) {
      const backend = this.#pick(tried, options);
      if (backend === undefined) {
        await this.#added.waitAtMost(clock, redialMs, { signal });
        tried.clear();
        continue;
      }
      tried.add(backend);
      const upstream = await this.#dial(dial, backend, options);
      if (upstream) return upstream;
    }
    return undefined;
  }

  #usable(): Backend[] {
    return [...[...this.#withdrawn].filter((one) => one.isLingering), ...this.#ready.values()];
  }

  #forgetIfDrained(backend: Backend): void {
    if (backend.users.size > 0 || backend.isLingering) return;
    if (this.#withdrawn.delete(backend)) this.#dependencies.onDrained();
  }

  #pick(tried: ReadonlySet<Backend>, { avoid, rank }: ConnectOptions): Backend | undefined {
    const nowMs = this.#dependencies.clock.now();
    const isSuspect = ({ id, suspectUntilMs }: Backend) =>
      id === avoid?.id || suspectUntilMs > nowMs;
    const isSibling = ({ agent }: Backend) => agent === avoid?.agent;
    const compare = (a: Backend, b: Backend) =>
      Number(isSuspect(a)) - Number(isSuspect(b)) ||
      Number(isSibling(a)) - Number(isSibling(b)) ||
      (rank ? rank(a) - rank(b) : 0) ||
      a.users.size - b.users.size ||
      a.lastTurn - b.lastTurn;
    let best: Backend | undefined;
    for (const backend of this.#ready.values()) {
      if (!tried.has(backend) && (!best || compare(backend, best) < 0)) best = backend;
    }
    return best;
  }

  async #dial<Link extends Closable>(
    dial: Dial<Link>,
    backend: Backend,
    user: ConnectOptions,
  ): Promise<Upstream<Link> | undefined> {
    const { clock } = this.#dependencies;
    backend.users.add(user);
    backend.lastTurn = ++this.#turn;
    const abort = new AbortController();
    const timer = clock.setTimer(dialTimeoutMs, () => abort.abort(new Error("timed out")));
    const connection = await dial(backend.address, abort.signal).catch((error: unknown) =>
      this.#noteFailure(backend, error),
    );
    timer.cancel();
    const release = () => {
      connection?.destroy();
      backend.users.delete(user);
      this.#forgetIfDrained(backend);
    };
    if (!connection || (backend.isWithdrawn && !user.only) || user.signal.aborted) {
      release();
      return undefined;
    }
    backend.failures = 0;
    backend.suspectUntilMs = 0;
    return { connection, instance: backend, isWithdrawn: () => backend.isWithdrawn, release };
  }

  #noteFailure(backend: Backend, error: unknown): undefined {
    const { clock, log } = this.#dependencies;
    // The dials of a burst of clients fail together, and count as one failure.
    if (backend.suspectUntilMs > clock.now()) return;
    backend.suspectUntilMs = clock.now() + backoffDelayMs(suspicion, backend.failures++);
    if (backend.failures > 1 || backend.isWithdrawn) return;
    const address = formatAddress(backend.address.host, backend.address.port);
    log.warn(`cannot reach a ready instance of ${this.#worker} at ${address}: ${errorText(error)}`);
  }
}
