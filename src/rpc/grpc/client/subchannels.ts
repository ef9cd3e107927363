// A channel's subchannels, one for each resolved endpoint. An endpoint that stays in the resolver's
// list keeps its subchannel and connection. A removed subchannel accepts no new calls but finishes
// those in flight.

import { Status } from "../../../base/status.ts";
import type { ChannelState } from "../client-types.ts";
import type { ConnectionStatistics } from "../connection-statistics.ts";
import { type Failure, failureOf } from "../failure.ts";
import type { ResolvedEndpoint } from "../resolver/resolver.ts";
import { textOf } from "../rpc-error.ts";
import type { StateHistoryStatistics } from "../subchannel/state-history.ts";
import {
  Subchannel,
  type SubchannelDependencies,
  type SubchannelOptions,
} from "../subchannel/subchannel.ts";
import { type Endpoint, endpointText, parseTargets, withAuthority } from "../target.ts";

/** The call counters and connections of one endpoint of a channel. */
export interface SubchannelStatistics extends StateHistoryStatistics {
  /** Identifies the subchannel within its channel, starting from 1. */
  readonly id: number;
  /** The endpoint, as `host:port` or `unix:path`. */
  readonly address: string;
  /** The connectivity when the statistics were taken. */
  readonly state: ChannelState;
  /**
   * The endpoint's relative share of calls for weighted balancers, which is 1 unless the resolver
   * sets it.
   */
  readonly weight: number;
  /** Number of calls so far, including those in flight. */
  readonly callsStarted: number;
  /** Number of calls that ended with OK. */
  readonly callsSucceeded: number;
  /** Number of calls that ended with a status other than OK. */
  readonly callsFailed: number;
  /**
   * When the last call started, in milliseconds since the Unix epoch. Undefined before the first
   * call.
   */
  readonly lastCallStartedMs: number | undefined;
  /** Number of calls in flight. */
  readonly activeCalls: number;
  /** Why the last connection attempt failed, or "" if it succeeded. */
  readonly lastError: string;
  /** All open connections, including those that are draining. */
  readonly connections: readonly ConnectionStatistics[];
}

/** Maximum number of endpoints. The rest of a longer list is ignored. */
const maxEndpoints = 10_000;

export class Subchannels {
  readonly #options: SubchannelOptions;
  readonly #dependencies: SubchannelDependencies;
  readonly #onChange: (subchannel: Subchannel) => void;
  #byAddress: ReadonlyMap<string, Subchannel> = new Map();
  /** Subchannels that were removed from the list but still have calls in flight. */
  readonly #retired = new Set<Subchannel>();
  #addressFailure: Failure | undefined;
  #lastId = 0;

  constructor(
    options: SubchannelOptions,
    dependencies: SubchannelDependencies,
    onChange: (subchannel: Subchannel) => void,
  ) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#onChange = onChange;
  }

  /** Iterates over the subchannels in the resolver's order. */
  [Symbol.iterator](): IterableIterator<Subchannel> {
    return this.#byAddress.values();
  }

  /** A subchannel's connection error, or else the error for an invalid address. */
  get lastFailure(): Failure | undefined {
    return [...this].findLast((one) => one.lastFailure)?.lastFailure ?? this.#addressFailure;
  }

  /**
   * Replaces the list and returns the removed subchannels, which the caller must pass to `retire`.
   */
  update(endpoints: readonly ResolvedEndpoint[]): Subchannel[] {
    const next = new Map<string, Subchannel>();
    this.#addressFailure = undefined;
    for (const endpoint of endpoints.slice(0, maxEndpoints)) this.#add(endpoint, next);
    const removed = [...this.#byAddress].filter(([address]) => !next.has(address));
    this.#byAddress = next;
    return removed.map(([, subchannel]) => subchannel);
  }

  retire(subchannels: readonly Subchannel[]): void {
    for (const subchannel of subchannels) {
      this.#retired.add(subchannel);
      void subchannel.retire().then(() => this.#retired.delete(subchannel));
    }
  }

  /** Retires every subchannel, and resolves when the calls in flight have ended. */
  async retireAll(): Promise<void> {
    await Promise.all([...this, ...this.#retired].map((subchannel) => subchannel.retire()));
  }

  cutOff(): void {
    for (const subchannel of [...this, ...this.#retired]) subchannel.cutOff();
  }

  statistics(): SubchannelStatistics[] {
    const { clock } = this.#dependencies;
    const bootMs = clock.wallNow() - clock.now();
    return [...this, ...this.#retired].map((subchannel) => ({
      id: subchannel.id,
      address: endpointText(subchannel.endpoint),
      state: subchannel.state,
      weight: subchannel.traits.weight,
      callsStarted: subchannel.callsStarted,
      callsSucceeded: subchannel.callsSucceeded,
      callsFailed: subchannel.callsFailed,
      lastCallStartedMs:
        subchannel.callsStarted === 0 ? undefined : bootMs + subchannel.lastCallStartedMs,
      activeCalls: subchannel.activeCalls,
      lastError: subchannel.lastError,
      connections: subchannel.connections,
      ...subchannel.history.statistics(),
    }));
  }

  #add(resolved: ResolvedEndpoint, into: Map<string, Subchannel>): void {
    const { address, authority, weight = 1, attributes = {} } = resolved ?? {};
    const key = `${address} ${authority}`;
    if (into.has(key)) return;
    let subchannel = this.#byAddress.get(key);
    try {
      subchannel ??= this.#open(address, authority);
    } catch (error) {
      // One invalid entry in a service registry must not make the other endpoints unusable.
      this.#addressFailure = failureOf(Status.UNAVAILABLE, textOf(error));
      return;
    }
    subchannel.traits = { weight: weight > 0 && weight < 1e9 ? weight : 1, attributes };
    into.set(key, subchannel);
  }

  #open(address: string, authority: string | undefined): Subchannel {
    const parsed = parseTargets(address)[0] as Endpoint;
    const endpoint = authority === undefined ? parsed : withAuthority(parsed, authority);
    return new Subchannel(
      ++this.#lastId,
      endpoint,
      this.#options,
      this.#dependencies,
      this.#onChange,
    );
  }
}
