// The API through which a program talks to the agent that runs it. Every member also works without
// an agent, so that a worker can be run by hand.

import { errorText } from "../../base/error-text.ts";
import { findStrayVariable } from "../../base/options/stray-address.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Client, ClientOptions } from "../../client/client.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { AgentLink } from "./agent-link.ts";
import { Configuration } from "./configuration.ts";
import {
  GracefulShutdown,
  type GracefulShutdownDependencies,
  type Stopping,
} from "./graceful-shutdown.ts";
import type { LeadOptions, Term } from "./leader-work.ts";

export interface WorkerOptions {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly thread: { readonly index: number; readonly count: number };
}

export interface WorkerDependencies extends GracefulShutdownDependencies {
  readonly clock: Clock;
  /** Undefined if the program does not run under an agent. */
  readonly link: AgentLink | undefined;
  /** Registers a handler for stop signals. Those signals then no longer terminate the process. */
  readonly onSignal: (callback: () => void) => void;
  /**
   * False in a thread, which receives no signals. A thread without a shutdown handler must exit on
   * the agent's stop message.
   */
  readonly getsSignals: boolean;
}

/** Interval between heartbeats. By default, the agent restarts a worker after 30 s without one. */
const heartbeatMs = 2_000;

/**
 * The type of `worker`, through which a program talks to the agent that runs it. Every member also
 * works without an agent.
 */
export class Worker {
  /** Whether an agent runs this program. */
  readonly isManaged: boolean;
  /** The worker's name, such as "demo". It is "worker" without an agent. */
  readonly name: string;
  /** Identifies this instance among those of the worker, such as "0". It is "0" without an agent. */
  readonly slot: string;
  /**
   * Version number of the worker's specification, which each update or restart increases. It is 0
   * without an agent.
   */
  readonly generation: number;
  /**
   * A number that is higher for each later holder of this slot. A system that the worker writes to
   * can use it to reject writes from a replaced instance. It is 0 without an agent.
   */
  readonly fencingToken: number;
  /** The index of this thread, and the number of threads in the instance. */
  readonly thread: {
    /** The position of this thread, starting from 0. */
    readonly index: number;
    /** The number of threads, which is 1 unless the worker runs in threads. */
    readonly count: number;
  };
  /**
   * The current values of the configuration keys that the worker's specification names. The agent
   * sends updates while the worker runs.
   */
  readonly configuration: Configuration;
  readonly #environment: WorkerOptions["environment"];
  readonly #dependencies: WorkerDependencies;
  readonly #shutdown: GracefulShutdown;
  #client: Promise<Client> | undefined;
  #hasHeartbeat = false;
  #isListening = false;
  #followsSignals = false;

  /** @internal */
  constructor(options: WorkerOptions, dependencies: WorkerDependencies) {
    const { environment, thread } = options;
    this.#environment = environment;
    this.#dependencies = dependencies;
    this.isManaged = dependencies.link !== undefined;
    this.name = environment.PORTAL_WORKER ?? "worker";
    this.slot = environment.PORTAL_SLOT ?? "0";
    this.generation = Number(environment.PORTAL_GENERATION ?? 0);
    this.fencingToken = Number(environment.PORTAL_FENCING_TOKEN ?? 0);
    this.thread = thread;
    this.configuration = new Configuration(environment, () => this.#listen());
    this.#shutdown = new GracefulShutdown(dependencies);
  }

  /**
   * Reports that this instance is ready to take work. It is required if a check uses the probe `{
   * "message": "ready" }`, and has no effect otherwise.
   */
  ready(): void {
    this.#dependencies.link?.send({ type: "ready" });
  }

  /**
   * Reports progress from 0 to 1, with an optional description. Updates are throttled, so it is
   * safe to call this often. Throws a RangeError for any other value.
   */
  progress(value: number, text?: string): void {
    if (!(value >= 0 && value <= 1))
      throw new RangeError(`progress must be between 0 and 1, but is ${value}`);
    const more = text === undefined ? {} : { text: text.slice(0, 1_000) };
    this.#dependencies.link?.send({ type: "progress", value, ...more });
  }

  /**
   * Starts sending heartbeats. From then on, the agent restarts this instance if its event loop is
   * blocked for 30 seconds.
   */
  heartbeat(): void {
    const { link, clock } = this.#dependencies;
    if (this.#hasHeartbeat || link === undefined) return;
    this.#hasHeartbeat = true;
    const beat = (): void => {
      link.send({ type: "heartbeat" });
      clock.setTimer(heartbeatMs, beat, { unref: true });
    };
    beat();
  }

  /**
   * Registers a callback that runs when the worker is asked to stop, and receives the remaining
   * grace period. The process exits after all callbacks have settled, with code 1 if any of them
   * failed and 0 otherwise.
   */
  onStopping(callback: (stopping: Stopping) => unknown): void {
    this.#followSignals();
    this.#shutdown.add(callback);
  }

  /**
   * Aborts when the worker is asked to stop. A program that uses this signal without `onStopping`
   * is responsible for exiting.
   */
  get signal(): AbortSignal {
    this.#followSignals();
    return this.#shutdown.signal;
  }

  /**
   * Runs `work` in only one of the processes that call this method with the same `name`. If that
   * process loses leadership, the term's signal aborts, another process takes over, and this one
   * campaigns again. Resolves when the work has completed or the worker stops, and rejects if the
   * work fails.
   */
  async lead(
    name: string,
    work: (term: Term) => unknown,
    options: LeadOptions = {},
  ): Promise<void> {
    const { signal } = this;
    const { leadRules, leadUntilDone } = await import("./leader-work.ts");
    const lease = leadRules.read(options);
    const client = await this.client();
    const candidate = `${this.name}/${this.slot}`;
    const { clock, reportError } = this.#dependencies;
    const onWaiting = (error: unknown): void => {
      const why = errorText(error);
      const where = client.endpoints.join(", ");
      reportError(`portal-kv/worker: waiting for ${where} to campaign for "${name}": ${why}`);
    };
    const place = { ...lease, name, candidate, signal, onWaiting };
    const leading = leadUntilDone(place, work, { client, clock });
    // The shutdown only waits for the work. Errors go to the caller of `lead`.
    this.#shutdown.add(() => leading.catch(() => undefined));
    await leading;
  }

  /**
   * Returns a client for the cluster that runs this worker. Without an agent, it connects to
   * PORTAL_ENDPOINTS or 127.0.0.1:2379. It authenticates with PORTAL_USER ("name:password"), which
   * can be one of the worker's secrets.
   *
   * All calls return the same client, so only the first call's options apply. A later call that names
   * other endpoints is rejected. The client is closed when the worker stops.
   */
  async client(options: ClientOptions = {}): Promise<Client> {
    const isFirst = this.#client === undefined;
    this.#client ??= this.#createClient(options);
    const client = await this.#client;
    if (isFirst) return client;
    const { readClientOptions, splitEndpoints } = await import("../../client/client.ts");
    const used = client.endpoints.join(",");
    const named = readClientOptions(options, used).endpoints ?? [];
    const wanted = typeof named === "string" ? splitEndpoints(named) : [...named];
    if (wanted.length === 0 || wanted.some((one) => client.endpoints.includes(one))) return client;
    const text = `Cannot connect to ${wanted}: the worker's client already uses ${used}. Call new Client() for another cluster`;
    throw new StatusError(Status.INVALID_ARGUMENT, text);
  }

  async #createClient(given: ClientOptions): Promise<Client> {
    // Import the client lazily, so that workers that do not need it start faster.
    const { Client, DEFAULT_ENDPOINT, readClientOptions } = await import("../../client/client.ts");
    const variable = this.#environment.PORTAL_ENDPOINTS;
    const fallback = variable || DEFAULT_ENDPOINT;
    const options = readClientOptions(given, fallback);
    const isDefault = !variable && !options.endpoints;
    const stray = isDefault && findStrayVariable(this.#environment, /^PORTAL_/i, fallback);
    if (stray) {
      const text = `Cannot create a client: ${stray} is not read, so the client would connect to ${fallback}. Set PORTAL_ENDPOINTS`;
      throw new StatusError(Status.INVALID_ARGUMENT, text);
    }
    const [, name, password] = /^([^:]+):(.*)$/s.exec(this.#environment.PORTAL_USER ?? "") ?? [];
    const auth = name !== undefined && password !== undefined ? { auth: { name, password } } : {};
    const client = new Client({
      holdsProcess: true,
      ...auth,
      ...options,
      endpoints: options.endpoints ?? fallback.split(","),
    });
    this.#shutdown.addLast(() => client.close());
    return client;
  }

  #listen(): void {
    if (this.#isListening) return;
    this.#isListening = true;
    this.#dependencies.link?.listen((message) => {
      if (message.type === "configuration") this.configuration.update(message.values);
      else if (this.#followsSignals) this.#shutdown.begin(message.graceMs);
      else if (!this.#dependencies.getsSignals) this.#dependencies.exit(0);
    });
  }

  #followSignals(): void {
    if (this.#followsSignals) return;
    this.#followsSignals = true;
    this.#dependencies.onSignal(() => this.#shutdown.begin(undefined));
    this.#listen();
  }
}
