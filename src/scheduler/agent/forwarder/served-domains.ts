// Tracks which worker serves each domain, by applying model/domain-owners.ts to the running instances.
// Their fencing tokens order the claims, so the oldest instance wins on every agent.

import { claimsOf, domainOwners, type OwnedDomain } from "../../shared/model/domain-owners.ts";
import type { EndpointRecord } from "../../shared/model/endpoint-records.ts";

interface Route {
  readonly id: string;
  readonly agent: string;
  readonly worker: string;
  readonly record?: EndpointRecord | undefined;
}

export class ServedDomains {
  readonly #routes = new Map<string, Route>();
  /** The domains of all instances, lowest precedence first. */
  claims: readonly OwnedDomain[] = [];
  /** If the owner's generations differ in the scheme, `byPrecedence` decides. */
  byHost = new Map<string, OwnedDomain>();

  update(changes: readonly Route[]): void {
    const relevant = changes.filter(({ id, record }) => record?.site || this.#routes.has(id));
    if (relevant.length === 0) return;
    for (const route of relevant) {
      if (route.record?.site) this.#routes.set(route.id, route);
      else this.#routes.delete(route.id);
    }
    this.byHost = domainOwners(this.#sortedBy((a, b) => a.fencingToken - b.fencingToken));
    this.claims = this.#sortedBy(byPrecedence);
    for (const claim of this.claims) {
      if (this.byHost.get(claim.host)?.worker === claim.worker) this.byHost.set(claim.host, claim);
    }
  }

  /** Whether any domain has a ready instance on this agent. */
  hasInstanceOn(agent: string): boolean {
    const owners = new Set([...this.byHost.values()].map(({ worker }) => worker));
    return [...this.#routes.values()].some(
      (it) => it.agent === agent && it.record?.state === "ready" && owners.has(it.worker),
    );
  }

  #sortedBy(compare: typeof byPrecedence): OwnedDomain[] {
    return [...this.#routes.values()]
      .sort(
        (a, b) => (a.record && b.record && compare(a.record, b.record)) || (a.id < b.id ? -1 : 1),
      )
      .flatMap(({ worker, record }) => claimsOf(worker, record?.site));
  }
}

/**
 * Orders a worker's instances so that the last one decides how the worker is reached. That is the
 * newest generation that is ready, because an update that fails must not affect the previous one.
 */
export function byPrecedence(a: EndpointRecord, b: EndpointRecord): number {
  return Number(a.state === "ready") - Number(b.state === "ready") || a.generation - b.generation;
}
