// Decides who owns a domain: the worker that had it first, even while it is stopped. Another app
// would otherwise receive the cookies of its users.
//
// A change is refused if the rule gives one of its new domains to another worker. Two workers can
// still have running instances with one domain while it moves, or after concurrent changes. Each
// agent then applies the same rule to the instances (forwarder/served-domains.ts).

import { processSpecs } from "./processes.ts";
import { type Domain, domainsOf, type Site } from "./site.ts";
import type { WorkerSpec } from "./worker-spec.ts";

export interface OwnedDomain extends Domain {
  readonly worker: string;
}

/** Returns the owner of each host. `claims` must be in the order in which they were made. */
export function domainOwners(claims: readonly OwnedDomain[]): Map<string, OwnedDomain> {
  return new Map(claims.toReversed().map((claim) => [claim.host, claim]));
}

export function claimsOf(worker: string, site: Site | undefined): OwnedDomain[] {
  return domainsOf(site).map((domain) => ({ ...domain, worker }));
}

/** Lists the domains that `spec` and its processes have, and that they did not have `before`. */
export function addedDomains(spec: WorkerSpec, before: WorkerSpec | undefined): OwnedDomain[] {
  const held = domainOwners(before ? allClaimsOf(before) : []);
  return allClaimsOf(spec).filter(({ host }) => !held.has(host));
}

/** Returns the owner's claim to the first of the `added` domains that is taken. */
export function findTakenDomain(
  added: readonly OwnedDomain[],
  workers: readonly WorkerSpec[],
): OwnedDomain | undefined {
  if (added.length === 0) return undefined;
  const owners = domainOwners([...workers.flatMap(allClaimsOf), ...added]);
  const taken = added.find(({ host, worker }) => owners.get(host)?.worker !== worker);
  return taken && owners.get(taken.host);
}

function allClaimsOf(main: WorkerSpec): OwnedDomain[] {
  return [main, ...processSpecs(main)].flatMap(({ name, site }) => claimsOf(name, site));
}
