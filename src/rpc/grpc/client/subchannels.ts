// The subchannels of a channel, one for each endpoint that the resolver names. Who is still in a new list
// stays the same object, with its connection; who is not takes no more calls and finishes those it has.

import type { ConnectionStatistics } from "../connection-statistics.ts";
import type { ResolvedEndpoint } from "../resolver/resolver.ts";
import { textOf } from "../rpc-error.ts";
import { type Endpoint, endpointText, namedEndpoint, parseTargets } from "../target.ts";
import type { ChannelState } from "../types.ts";
import type { StateHistoryStatistics } from "./state-history.ts";
import { Subchannel, type SubchannelDependencies, type SubchannelOptions } from "./subchannel.ts";

export interface SubchannelStatistics extends StateHistoryStatistics {
  /** Counts from 1 in each channel. */
  readonly id: number;
  readonly address: string;
  readonly state: ChannelState;
  readonly weight: number;
  readonly callsStarted: number;
  readonly callsSucceeded: number;
  readonly callsFailed: number;
  /** Since 1970; undefined before the first. */
  readonly lastCallStartedMs: number | undefined;
  readonly activeCalls: number;
  /** "" when nothing has failed. */
  readonly lastError: string;
  /** Also those that only finish their calls. */
  readonly connections: readonly ConnectionStatistics[];
}

/** Of a longer list the rest is left out. */
const maxEndpoints = 10_000;

export class Subchannels {
  readonly #options: SubchannelOptions;
  readonly #dependencies: SubchannelDependencies;
  readonly #onChange: (subchannel: Subchannel) => void;
  #byAddress: ReadonlyMap<string, Subchannel> = new Map();
  /** No longer in the list, with calls under way. */
  readonly #retired = new Set<Subchannel>();
  #unreadable = "";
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

  /** In the resolver's order. */
  [Symbol.iterator](): IterableIterator<Subchannel> {
    return this.#byAddress.values();
  }

  /** Why one of them can not be used; "" when nothing is known. */
  get lastError(): string {
    const errors = [...this].map((one) => one.lastError);
    return errors.findLast((text) => text !== "") ?? this.#unreadable;
  }

  /** Replaces the list. Those who are not in it any more are handed to `retire` afterwards. */
  update(endpoints: readonly ResolvedEndpoint[]): Subchannel[] {
    const next = new Map<string, Subchannel>();
    this.#unreadable = "";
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

  /** Resolves when the calls under way have ended. */
  async retireAll(): Promise<void> {
    await Promise.all([...this, ...this.#retired].map((one) => one.retire()));
  }

  cutOff(): void {
    for (const one of [...this, ...this.#retired]) one.cutOff();
  }

  statistics(): SubchannelStatistics[] {
    const { clock } = this.#dependencies;
    const bootMs = clock.wallNow() - clock.now();
    return [...this, ...this.#retired].map((one) => ({
      id: one.id,
      address: endpointText(one.endpoint),
      state: one.state,
      weight: one.traits.weight,
      callsStarted: one.callsStarted,
      callsSucceeded: one.callsSucceeded,
      callsFailed: one.callsFailed,
      lastCallStartedMs: one.callsStarted === 0 ? undefined : bootMs + one.lastCallStartedMs,
      activeCalls: one.activeCalls,
      lastError: one.lastError,
      connections: one.connections,
      ...one.history.statistics(),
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
      // One bad entry in a registry must not take the others with it.
      this.#unreadable = textOf(error);
      return;
    }
    subchannel.traits = { weight: weight > 0 && weight < 1e9 ? weight : 1, attributes };
    into.set(key, subchannel);
  }

  #open(address: string, authority: string | undefined): Subchannel {
    const parsed = parseTargets(address)[0] as Endpoint;
    const endpoint = authority === undefined ? parsed : namedEndpoint(parsed, authority);
    return new Subchannel(
      ++this.#lastId,
      endpoint,
      this.#options,
      this.#dependencies,
      this.#onChange,
    );
  }
}
