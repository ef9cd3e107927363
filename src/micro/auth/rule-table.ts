// Holds the current access rules and evaluates them for a call. The rules that match an endpoint
// are cached.

import { LRUCache } from "lru-cache";
import type { Account } from "../call/call.ts";
import type { Resource, Rule } from "./auth.ts";

/** Maximum number of endpoints whose matching rules are cached. */
const maxEndpoints = 1_000;

export class RuleTable {
  readonly #rules = new Map<string, Rule>();
  /** The matching rules of each endpoint, in order of precedence. */
  readonly #byEndpoint = new LRUCache<string, readonly Rule[]>({ max: maxEndpoints });

  get size(): number {
    return this.#rules.size;
  }

  has(key: string): boolean {
    return this.#rules.has(key);
  }

  /** Adds or replaces a rule. `key` is the key that the rule is stored under. */
  set(key: string, rule: Rule): void {
    this.#rules.set(key, rule);
    this.#byEndpoint.clear();
  }

  delete(key: string): void {
    this.#rules.delete(key);
    this.#byEndpoint.clear();
  }

  list(): readonly Rule[] {
    return [...this.#rules.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
  }

  allows(account: Account | undefined, resource: Resource): boolean {
    const decisive = this.#matchingRules(resource).find(({ scope }) => {
      if (scope === null) return true;
      return account !== undefined && (scope === "*" || account.scopes.includes(scope));
    });
    return decisive !== undefined && !isDenial(decisive);
  }

  #matchingRules({ service, endpoint }: Resource): readonly Rule[] {
    const key = `${service}/${endpoint}`;
    let rules = this.#byEndpoint.get(key);
    if (rules === undefined) {
      rules = [...this.#rules.values()]
        .filter((rule) => (rule.service ?? service) === service)
        .filter((rule) => (rule.endpoint ?? endpoint) === endpoint)
        .sort((a, b) => priorityOf(b) - priorityOf(a) || Number(isDenial(b)) - Number(isDenial(a)));
      this.#byEndpoint.set(key, rules);
    }
    return rules;
  }
}

function priorityOf({ priority = 0 }: Rule): number {
  return priority;
}

function isDenial({ access }: Rule): boolean {
  return access === "denied";
}
