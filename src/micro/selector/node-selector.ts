// The default Selector. It picks a registered node by a load-balancing strategy and avoids nodes
// that fail. A killed instance is ejected after its first failed call, long before its registration
// expires.

import { Kind } from "../../base/options/option-rules.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { type CommonOptions, ComponentRules, commonKinds } from "../component-rules.ts";
import { CachedRegistry } from "../registry/cached-registry.ts";
import { nodeNotFound, serviceNotFound } from "../registry/not-found.ts";
import type { Registry, ServiceNode, ServiceRecord } from "../registry/registry.ts";
import { applyFilters } from "./filters.ts";
import { NodeState } from "./node-state.ts";
import type { Mark, SelectOptions, Selector } from "./selector.ts";
import { type Strategy, type StrategyName, strategies } from "./strategies.ts";

/** Controls how a `NodeSelector` balances calls. */
export interface NodeSelectorOptions {
  /** The load-balancing strategy. Default "random". */
  readonly strategy?: StrategyName | Strategy;
}

/** The registry, clock and randomness of a `NodeSelector`. */
export interface NodeSelectorDependencies {
  /**
   * The source of nodes. A remote registry is wrapped in a cache. Closing the selector does not
   * close it.
   */
  readonly registry: Registry;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
  /** Returns a random number in [0, 1). */
  readonly random?: () => number;
}

interface Pool {
  /**
   * The records that `states` was built from. It is rebuilt when the registry returns a different
   * object.
   */
  services: readonly ServiceRecord[];
  states: ReadonlyMap<string, NodeState>;
  all: readonly NodeState[];
}

/**
 * Maximum number of services whose node states are kept. The least recently changed one is evicted.
 */
const maxPools = 1_000;

const rules = new ComponentRules<
  NodeSelectorOptions & Pick<NodeSelectorDependencies, "random"> & CommonOptions
>("a NodeSelector", {
  strategy: Kind.either(Kind.oneOf(...Object.keys(strategies)), Kind.function),
  random: Kind.function,
  ...commonKinds,
});

/**
 * Selects nodes from a registry.
 *
 * ```ts
 * const selector = new NodeSelector(registry, { strategy: "leastLoaded" });
 * const next = await selector.select("greeter");
 * const node = next(); // Call it again for another node.
 * ```
 */
export class NodeSelector implements Selector {
  readonly #strategy: Strategy;
  readonly #registry: Registry;
  readonly #cache: CachedRegistry | undefined;
  readonly #clock: Clock;
  readonly #random: () => number;
  readonly #pools = new Map<string, Pool>();
  #turn = 0;

  constructor(
    registry: Registry,
    options?: NodeSelectorOptions & Omit<NodeSelectorDependencies, "registry">,
  );
  /** @deprecated Use `new NodeSelector(registry, options)`. */
  constructor(options: NodeSelectorOptions, dependencies: NodeSelectorDependencies);
  constructor(first: object, second?: object) {
    const options = rules.readArguments("registry", first, second);
    const { strategy = "random" } = options;
    this.#strategy = typeof strategy === "function" ? strategy : strategies[strategy];
    this.#clock = options.clock ?? systemClock;
    const { registry } = options;
    if (!registry.isLocal) this.#cache = new CachedRegistry(registry, { clock: this.#clock });
    this.#registry = this.#cache ?? registry;
    this.#random = options.random ?? Math.random;
  }

  async select(service: string, options: SelectOptions = {}): Promise<() => ServiceNode> {
    const services = await this.#registry.getService(service);
    if (services.length === 0) throw await serviceNotFound(this.#registry, service);
    const { all, states } = this.#poolOf(service, services);
    let candidates = all;
    if (options.filters !== undefined && options.filters.length > 0) {
      const left = applyFilters(services, options.filters);
      if (left.length === 0) throw nodeNotFound(this.#registry, service, services);
      candidates = left.flatMap(({ nodes }) => nodes.map(({ id }) => states.get(id) as NodeState));
    }
    return this.#chooser(candidates, options.key);
  }

  mark(service: string, node: ServiceNode, mark: Mark): void {
    const state = this.#pools.get(service)?.states.get(node.id);
    if (state?.node.address === node.address) state.mark(mark, this.#clock.now());
  }

  reset(service: string): void {
    this.#pools.delete(service);
  }

  async close(): Promise<void> {
    this.#cache?.release();
    this.#pools.clear();
  }

  /** Calls `close` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #chooser(candidates: readonly NodeState[], key: string | undefined): () => ServiceNode {
    let fresh = candidates;
    let last: NodeState | undefined;
    return () => {
      const nowMs = this.#clock.now();
      if (last !== undefined) fresh = fresh.filter((state) => state !== last);
      let choice = usable(fresh, nowMs);
      if (choice.length === 0) {
        fresh = candidates;
        choice = usable(fresh, nowMs);
      }
      // All candidates have been deregistered since `select`. Return one anyway and let the call
      // fail.
      if (choice.length === 0) choice = candidates;
      last = this.#strategy(choice, { nowMs, random: this.#random, key });
      last.choose(++this.#turn, nowMs);
      return last.node;
    };
  }

  #poolOf(service: string, services: readonly ServiceRecord[]): Pool {
    const old = this.#pools.get(service);
    if (old?.services === services) return old;
    const states = new Map<string, NodeState>();
    for (const node of services.flatMap(({ nodes }) => nodes)) {
      const known = old?.states.get(node.id);
      const state = known?.node.address === node.address ? known : new NodeState(node);
      state.node = node;
      states.set(node.id, state);
    }
    for (const state of old?.all ?? []) state.isListed = states.get(state.node.id) === state;
    const pool = { services, states, all: [...states.values()] };
    this.#pools.delete(service);
    this.#pools.set(service, pool);
    const [oldest] = this.#pools.keys();
    if (this.#pools.size > maxPools && oldest !== undefined) this.#pools.delete(oldest);
    return pool;
  }
}

/**
 * Returns the listed nodes that are not ejected. If all are ejected it returns them anyway, so that
 * the call is still attempted.
 */
function usable(states: readonly NodeState[], nowMs: number): readonly NodeState[] {
  const listed = states.filter(({ isListed }) => isListed);
  const healthy = listed.filter((state) => !state.isEjected(nowMs));
  return healthy.length > 0 ? healthy : listed;
}
