// The traffic of one assignment: what is published about its instance, and the drain that precedes
// a stop or restart.
//
// A drain first marks the instance's endpoint record as draining. Every agent then stops using the
// instance, and reports in its listener record which revision it has seen and which instances it is
// still connected to. The drain ends when no report names this instance. A fixed delay would be
// too long for most updates and too short for a slow request. It remains only for other programs'
// load balancers, which report nothing. `stop.drainMs` bounds the whole drain, because a dead
// agent's report stays until its lease expires, and some connections never end.
//
// If another process is to follow in the same slot, the record can also ask the listeners to let clients
// wait for it. That request ends when the successor is ready or overdue, so that the clients of an
// instance that stays down get their error as quickly as in any other outage.

import { createHmac } from "node:crypto";
import { Backoff } from "../../../base/async/backoff.ts";
import { formatAddress, type HostPort } from "../../../base/text/address.ts";
import type { Timer } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import { cutOffPolicy } from "../../shared/model/cut-off-policy.ts";
import { describeMs } from "../../shared/model/describe.ts";
import { endpointRecordSchema, listenerRecordSchema } from "../../shared/model/endpoint-records.ts";
import { keys } from "../../shared/model/keys.ts";
import { instanceId } from "../../shared/model/names.ts";
import { loopback, portNames, trafficPort } from "../../shared/model/ports.ts";
import type { OrderRecord } from "../../shared/model/records.ts";
import { isSoleWriter } from "../../shared/model/sole-writer.ts";
import { recordOf } from "../../shared/store/record.ts";
import type { Entry, StoreDependencies } from "../../shared/store/store.ts";
import type { InstanceFacts } from "../instance/types.ts";
import { publicNameOf } from "../releases/public-files.ts";
import { discoveryKeys } from "./discovery-keys.ts";
import type { Publication } from "./endpoint-publisher.ts";

export interface InstanceTrafficOptions {
  /** The key of the instance's endpoint record. */
  readonly key: string;
  readonly fencingToken: number;
  readonly machine: string;
}

/** How other machines reach this one. */
export interface MachinePlace {
  readonly host: string;
  /** The HTTP address of its Caddy. */
  readonly door?: HostPort | undefined;
  /** The source of its tunnels' keys. Without it, the machine has no tunnels. */
  readonly secret?: string | undefined;
}

export interface InstanceTrafficDependencies extends StoreDependencies<"read"> {
  readonly place: () => MachinePlace;
  /** Returns the endpoint record as the agent's view has it. */
  readonly stored: () => Entry | undefined;
  /** Called when `publication` may have changed. */
  readonly publish: () => void;
  /** Called when the result of `describe` has changed. */
  readonly onChange: () => void;
  readonly onClose: () => void;
}

interface Gap {
  readonly waitMs: number;
  readonly hasShortDrain: boolean;
  readonly timer: Timer;
  /** The static files of the process that has stopped. */
  readonly files: string | undefined;
}

const defaultDrainMs = 10_000;
/** Limits how long clients wait for a successor, whatever `update.deadlineMs` says. */
const maxWaitMs = 300_000;
/** Traefik applies changes at most every two seconds by default. */
const discoveryDelayMs = 3_000;
const pollBackoff = { initialMs: 10, maxMs: 250 } as const;

export class InstanceTraffic {
  readonly fencingToken: number;
  readonly #options: InstanceTrafficOptions;
  readonly #dependencies: InstanceTrafficDependencies;
  #order: OrderRecord | undefined;
  #facts: InstanceFacts | undefined;
  #wasReady = false;
  /** One element for each withdrawal that has not finished. */
  readonly #drains = new Set<AbortController>();
  #problem = "";
  /** Exists from the withdrawal of a process until its successor is ready or overdue. */
  #gap: Gap | undefined;

  constructor(options: InstanceTrafficOptions, dependencies: InstanceTrafficDependencies) {
    this.fencingToken = options.fencingToken;
    this.#options = options;
    this.#dependencies = dependencies;
  }

  /** Returns "unknown" until the first `update`, because a running process may yet be adopted. */
  get publication(): Publication | "unknown" | undefined {
    const order = this.#order;
    if (order === undefined) return "unknown";
    const { expose, site, publish } = order.spec;
    if (!expose && !site && !publish) return undefined;
    const { fencingToken, machine } = this.#options;
    const { host, door, secret } = this.#dependencies.place();
    const portOf = (name = portNames(order.spec)[0] ?? "") => this.#facts?.ports?.[name];
    const state = this.#drains.size > 0 ? "draining" : this.#facts?.ready ? "ready" : "unready";
    const isSuspect = state === "ready" && this.#facts?.suspicion !== undefined;
    const published = state === "ready" ? portOf(publish?.port) : undefined;
    const address = published && formatAddress(host, published);
    const port = portOf(expose?.to);
    const key =
      secret &&
      createHmac("sha256", secret).update(`${this.#options.key} ${fencingToken}`).digest("base64");
    const exposed = (expose || site) && {
      expose: expose && { host: expose.host ?? loopback, port: expose.port },
      site,
      isSuspect: isSuspect || undefined,
      waitMs: this.#gap?.waitMs,
      hasShortDrain: this.#gap?.hasShortDrain || undefined,
      // The app would respond with 404 to the requests for static files that waited for it.
      files: this.#facts ? publicNameOf(order) : this.#gap?.files,
      filesAt: site?.static && door,
      tunnel: port && key ? { port: port + 1, key } : undefined,
      runsOn: cutOffPolicy(order.spec) !== "stop" || undefined,
      // Nothing listens on the port of a static site, so another program could.
      port: site?.static?.["/"] ? undefined : port,
    };
    return {
      record: { generation: order.generation, fencingToken, state, machine, host, ...exposed },
      discovery: address ? discoveryKeys({ order, fencingToken, address }) : new Map(),
      onDenied: (denied) => this.#noteDenied(order, denied),
    };
  }

  /** Records the instance's facts, or that there is no instance. `order` is the one that it runs. */
  update(order: OrderRecord, facts: InstanceFacts | undefined): void {
    const isOther = facts?.pid !== this.#facts?.pid;
    if (isOther) this.#wasReady = false;
    if (facts?.ready && (isOther || this.#drains.size === 0)) this.expectSuccessor(undefined);
    if (facts?.ready) this.#wasReady = true;
    this.#order = order;
    this.#facts = facts;
    this.#dependencies.publish();
  }

  /**
   * Lets clients wait for the process of `next`, which will replace the present one. Undefined
   * means that none will. Call it before the drain, which publishes the change.
   */
  expectSuccessor(next: OrderRecord | undefined): void {
    const files = this.#order && this.#facts ? publicNameOf(this.#order) : this.#gap?.files;
    this.#gap?.timer.cancel();
    this.#gap = undefined;
    if (!next?.spec.site && !next?.spec.expose) return;
    // Only deployed code can have to stop first for its data, which is in `keep` or in an app's home.
    const stopsFirst = [next, this.#order].some((it) => it?.spec.update.order === "stop-first");
    if (!next.spec.artifact || !stopsFirst) return;
    const hasShortDrain = isSoleWriter(next.spec) && this.#order?.spec.stop.drainMs === undefined;
    const waitMs = Math.min(next.spec.update.deadlineMs, maxWaitMs);
    const giveUp = () => {
      this.#gap = undefined;
      this.#dependencies.publish();
    };
    const timer = this.#dependencies.clock.setTimer(waitMs, giveUp, { unref: true });
    this.#gap = { waitMs, hasShortDrain, timer, files };
  }

  /** Adds the host and the progress of a drain to an instance's facts. */
  describe(facts: InstanceFacts): InstanceFacts {
    if (facts.ports === undefined) return facts;
    const { host } = this.#dependencies.place();
    if (this.#drains.size === 0 || facts.phase === "stopping") {
      const isDenied = facts.ready && this.#problem !== "";
      return { ...facts, host, ...(isDenied && { message: this.#problem, isBlocked: true }) };
    }
    const message = "is draining its connections";
    return { ...facts, host, phase: "stopping", ready: false, readySince: undefined, message };
  }

  /**
   * Drains the instance and then calls `stop`. The instance stays withdrawn until that has settled.
   * Without traffic to drain, `stop` is called synchronously.
   */
  async drainThen(stop: () => Promise<void> | void): Promise<void> {
    const order = this.#order;
    const hasTraffic = order && trafficPort(order.spec);
    if (!hasTraffic || this.#facts?.pid === undefined) return stop();
    const drain = new AbortController();
    this.#drains.add(drain);
    this.#notify();
    try {
      await this.#drain(order, drain);
      await stop();
    } finally {
      this.#drains.delete(drain);
      this.#notify();
    }
  }

  /** Ends the drains in progress, so that their stops begin now. */
  hurry(): void {
    for (const drain of this.#drains) drain.abort();
  }

  /** Deletes everything that was published. */
  close(): void {
    this.expectSuccessor(undefined);
    this.#dependencies.onClose();
  }

  #notify(): void {
    this.#dependencies.publish();
    this.#dependencies.onChange();
  }

  async #drain(order: OrderRecord, drain: AbortController): Promise<void> {
    const { clock, log } = this.#dependencies;
    const { worker, slot, spec } = order;
    const { drainMs = defaultDrainMs } = spec.stop;
    const { signal } = drain;
    const wasListed = spec.publish !== undefined && this.#wasReady;
    let obstacle = "the store has not confirmed its withdrawal";
    const backoff = new Backoff(pollBackoff);
    const pause = () => delay(clock, backoff.nextDelayMs(), signal);
    const work = async () => {
      while (!signal.aborted && this.#withdrawnAt() === undefined) await pause();
      const revision = this.#withdrawnAt() ?? 0;
      const noticedAtMs = clock.now() + (wasListed ? discoveryDelayMs : 0);
      backoff.reset();
      while ((spec.expose || spec.site) && !signal.aborted) {
        await pause();
        const agents = await this.#busyAgents(worker, revision).catch(() => undefined);
        if (agents?.length === 0) break;
        if (agents) obstacle = `agent ${agents[0]} may still have connections to it`;
      }
      obstacle = "";
      if (noticedAtMs > clock.now()) await delay(clock, noticedAtMs - clock.now(), signal);
    };
    // A read can outlast the drain, so the time limit does not rely on `work` to notice it.
    await Promise.race([work(), delay(clock, drainMs, signal)]);
    if (obstacle !== "" && drainMs > 0 && !signal.aborted) {
      const id = instanceId(worker, slot);
      log.warn(`stopping ${id} after a drain of ${describeMs(drainMs)}, although ${obstacle}`);
    }
    drain.abort();
  }

  /** Returns the revision at which the stored record says that the instance is draining. */
  #withdrawnAt(): number | undefined {
    const entry = this.#dependencies.stored();
    const isDraining = entry && recordOf(endpointRecordSchema, entry)?.state === "draining";
    return isDraining ? entry.modRevision : undefined;
  }

  async #busyAgents(worker: string, revision: number): Promise<string[]> {
    const prefix = keys.listener(worker, "");
    const { entries } = await this.#dependencies.store.read([prefix]);
    const isBusy = (entry: Entry) => {
      const report = recordOf(listenerRecordSchema, entry);
      return report && (report.revision < revision || report.busy.includes(this.#options.key));
    };
    return entries.filter(isBusy).map(({ key }) => key.slice(prefix.length));
  }

  #noteDenied({ worker, slot }: OrderRecord, denied: readonly string[]): void {
    const remedy = "grant the agent's role write access to these keys' prefixes";
    const problem = denied.length > 0 ? `is not published as ${denied.join(", ")}: ${remedy}` : "";
    if (problem === this.#problem) return;
    this.#problem = problem;
    if (problem !== "") this.#dependencies.log.warn(`${instanceId(worker, slot)} ${problem}`);
    this.#dependencies.onChange();
  }
}
