// What a program sees of the agent that runs it. Outside of an agent everything is there as well, and does what makes
// sense: a worker can be tried by hand.

import { errorText } from "../../base/error-text.ts";
import type { Client, ClientOptions } from "../../client/client.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { AgentLink } from "./agent-link.ts";
import { Configuration } from "./configuration.ts";
import { Ending, type EndingDependencies, type Stopping } from "./ending.ts";
import type { LeadOptions, Term } from "./leader-work.ts";

export interface WorkerOptions {
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly thread: { readonly index: number; readonly count: number };
}

export interface WorkerDependencies extends EndingDependencies {
  readonly clock: Clock;
  /** Undefined outside of an agent. */
  readonly link: AgentLink | undefined;
  /** Calls back when a signal asks this process to end; from then on the signal alone does not end it. */
  readonly onSignal: (callback: () => void) => void;
  /** False for a thread: what does not follow the agent's word has to be ended by it. */
  readonly getsSignals: boolean;
}

/** The agent takes a worker for hung after 30 s without. */
const heartbeatMs = 2_000;

export class Worker {
  /** Whether an agent runs this program. */
  readonly isManaged: boolean;
  /** The worker's name and which instance this is: "demo" and "0". Outside of an agent "worker" and "0". */
  readonly name: string;
  readonly slot: string;
  /** Counts the changes of the worker's specification; 0 outside of an agent. */
  readonly generation: number;
  /**
   * Higher for whoever has this slot later: what takes writes can refuse those of an instance that was replaced. 0
   * outside of an agent.
   */
  readonly fencingToken: number;
  /** Which of the process's threads this is. */
  readonly thread: { readonly index: number; readonly count: number };
  readonly configuration: Configuration;
  readonly #environment: WorkerOptions["environment"];
  readonly #dependencies: WorkerDependencies;
  readonly #ending: Ending;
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
    this.#ending = new Ending(dependencies);
  }

  /** Can take work now. Needed where the worker's check is `{ "message": "ready" }`; harmless elsewhere. */
  ready(): void {
    this.#dependencies.link?.send({ type: "ready" });
  }

  /** How far the work has come, from 0 to 1, and what it is at. May be called as often as one likes. */
  progress(value: number, text?: string): void {
    if (!(value >= 0 && value <= 1)) throw new RangeError(`progress is from 0 to 1, not ${value}`);
    const more = text === undefined ? {} : { text: text.slice(0, 1_000) };
    this.#dependencies.link?.send({ type: "progress", value, ...more });
  }

  /** From now on the agent restarts this worker when its event loop stands still for 30 seconds. */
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
   * Called when the worker has to end, with the time that is left. When all that was registered has settled, the process
   * ends: with 0, or with 1 when something of it has failed.
   */
  onStopping(callback: (stopping: Stopping) => unknown): void {
    this.#followSignals();
    this.#ending.add(callback);
  }

  /** Aborts when the worker has to end. A program that follows only this ends by itself. */
  get signal(): AbortSignal {
    this.#followSignals();
    return this.#ending.signal;
  }

  /**
   * Does `work` in one of all processes that call this with the same name: whoever leads. When the leadership is lost its
   * signal aborts, another begins, and this one waits for its turn again. Resolves when the work has returned, or when the
   * worker stops.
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
      reportError(`portal-kv/worker: waits for ${where} to lead "${name}": ${why}`);
    };
    const place = { ...lease, name, candidate, signal, onWaiting };
    const leading = leadUntilDone(place, work, { client, clock });
    // The ending only waits for it; a failure goes to our caller.
    this.#ending.add(() => leading.catch(() => undefined));
    await leading;
  }

  /**
   * A client of the cluster that runs this worker; outside of an agent of PORTAL_ENDPOINTS, or 127.0.0.1:2379. One for
   * the process, closed when it stops; the options of the first call count. Its user is PORTAL_USER ("name:password"),
   * which a worker has among its secrets if it needs one.
   */
  client(options: ClientOptions = {}): Promise<Client> {
    this.#client ??= this.#createClient(options);
    return this.#client;
  }

  async #createClient(options: ClientOptions): Promise<Client> {
    // Loaded when it is wanted: most workers start faster without it.
    const { Client, DEFAULT_ENDPOINT } = await import("../../client/client.ts");
    const endpoints = this.#environment.PORTAL_ENDPOINTS || DEFAULT_ENDPOINT;
    const [, name, password] = /^([^:]+):(.*)$/s.exec(this.#environment.PORTAL_USER ?? "") ?? [];
    const auth = name !== undefined && password !== undefined ? { auth: { name, password } } : {};
    const client = new Client({
      endpoints: endpoints.split(","),
      holdsProcess: true,
      ...auth,
      ...options,
    });
    this.#ending.addLast(() => client.close());
    return client;
  }

  #listen(): void {
    if (this.#isListening) return;
    this.#isListening = true;
    this.#dependencies.link?.listen((message) => {
      if (message.type === "configuration") this.configuration.update(message.values);
      else if (this.#followsSignals) this.#ending.begin(message.graceMs);
      else if (!this.#dependencies.getsSignals) this.#dependencies.exit(0);
    });
  }

  #followSignals(): void {
    if (this.#followsSignals) return;
    this.#followsSignals = true;
    this.#dependencies.onSignal(() => this.#ending.begin(undefined));
    this.#listen();
  }
}
