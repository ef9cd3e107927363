// Decides which worker serves each domain. Two workers can have instances with the same domain
// while it moves, or after concurrent changes. The oldest instance then wins on every agent.

import type { EndpointRecord } from "../model/endpoint-records.ts";
import { type Domain, domainsOf } from "../model/site.ts";

interface Route {
  readonly id: string;
  readonly worker: string;
  readonly record?: EndpointRecord | undefined;
}

export interface OwnedDomain extends Domain {
  readonly worker: string;
}

export class DomainOwners {
  readonly #routes = new Map<string, Route>();
  /** The domains of all instances, oldest generation first. */
  claims: readonly OwnedDomain[] = [];
  /** If the owner's generations differ in the scheme, the newest decides. */
  readonly byHost = new Map<string, OwnedDomain>();

  update(changes: readonly Route[]): void {
    const relevant = changes.filter(({ id, record }) => record?.site || this.#routes.has(id));
    if (relevant.length === 0) return;
    for (const route of relevant) {
      if (route.record?.site) this.#routes.set(route.id, route);
      else this.#routes.delete(route.id);
    }
    this.byHost.clear();
    for (const claim of this.#sortedBy("fencingToken").reverse())
      this.byHost.set(claim.host, claim);
    this.claims = this.#sortedBy("generation");
    for (const claim of this.claims) {
      if (this.byHost.get(claim.host)?.worker === claim.worker) this.byHost.set(claim.host, claim);
    }
  }

  #sortedBy(field: "fencingToken" | "generation"): OwnedDomain[] {
    return [...this.#routes.values()]
      .sort((a, b) => (a.record?.[field] ?? 0) - (b.record?.[field] ?? 0) || (a.id < b.id ? -1 : 1))
      .flatMap(({ worker, record }) => domainsOf(record?.site).map((one) => ({ ...one, worker })));
  }
}
