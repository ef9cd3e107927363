// Keeps the routes to this agent's instances when their endpoint records expire with a lease that
// the instances outlive. Until a record is written again, the instance's own state replaces it.

import type { Clock, Timer } from "../../io/time/clock.ts";
import type { Addresses, Route } from "./address-table.ts";
import type { InstanceTraffic } from "./instance-traffic.ts";

export interface LocalRoutesDependencies {
  readonly addresses: Addresses;
  readonly clock: Clock;
  /** This agent's instances, by the key of their endpoint record. */
  readonly instances: ReadonlyMap<string, Pick<InstanceTraffic, "publication">>;
  readonly areOrdersLoaded: () => boolean;
}

/** How long the first routes wait for an instance that is neither adopted nor started. */
const maxHoldMs = 5_000;

export class LocalRoutes implements Addresses {
  readonly #dependencies: LocalRoutesDependencies;
  readonly #unrecorded = new Map<string, Route>();
  /**
   * The first routes replace those of a running forwarder. They are therefore held back until a
   * restarted agent has found its instances.
   */
  #held: Map<string, Route> | undefined = new Map();
  #holdTimer: Timer | undefined;
  #isClosed = false;

  constructor(dependencies: LocalRoutesDependencies) {
    this.#dependencies = dependencies;
  }

  update(routes: readonly Route[]): void {
    const { addresses, clock } = this.#dependencies;
    if (this.#isClosed) return;
    if (!this.#held) return addresses.update(routes.map((route) => this.#complete(route)));
    for (const route of routes) this.#held.set(route.id, route);
    this.#holdTimer ??= clock.setTimer(maxHoldMs, () => this.#release());
    this.releaseIfComplete();
  }

  /** Call this when the publication of one of this agent's instances may have changed. */
  refresh(instance: Pick<Route, "id" | "agent" | "worker">): void {
    const { id } = instance;
    if (this.#held?.has(id) === false) this.#held.set(id, { ...instance, modRevision: 0 });
    const route = this.#unrecorded.get(id);
    if (route) this.update([route]);
    this.releaseIfComplete();
  }

  releaseIfComplete(): void {
    const { instances, areOrdersLoaded } = this.#dependencies;
    if (!this.#held || !this.#holdTimer || !areOrdersLoaded()) return;
    for (const { id, record } of this.#held.values()) {
      if (!record && instances.get(id)?.publication === "unknown") return;
    }
    this.#release();
  }

  close(keepsServing: boolean): Promise<void> {
    this.#isClosed = true;
    this.#holdTimer?.cancel();
    return this.#dependencies.addresses.close(keepsServing);
  }

  #release(): void {
    const routes = [...(this.#held?.values() ?? [])];
    this.#held = undefined;
    this.#holdTimer?.cancel();
    this.update(routes);
  }

  #complete(route: Route): Route {
    const publication = this.#dependencies.instances.get(route.id)?.publication;
    this.#unrecorded.delete(route.id);
    if (route.record || typeof publication !== "object") return route;
    this.#unrecorded.set(route.id, route);
    return { ...route, record: { ...publication.record, keys: [] } };
  }
}
