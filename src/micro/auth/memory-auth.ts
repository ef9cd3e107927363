// An Auth that keeps accounts and rules in memory. It suits tests, and programs that create them at
// startup.

import { Status, StatusError } from "../../base/status.ts";
import type { Clock } from "../../io/time/clock.ts";
import { ComponentRules } from "../component-rules.ts";
import {
  AccountAuth,
  type AccountRecord,
  type AuthOptions,
  type AuthRecords,
  authKinds,
} from "./account-auth.ts";
import type { Rule } from "./auth.ts";
import { RuleTable } from "./rule-table.ts";

const maxAccounts = 100_000;
const maxRules = 10_000;

const rules = new ComponentRules<AuthOptions>("a MemoryAuth", { ...authKinds });

/** Keeps accounts and access rules in the memory of one process. */
export class MemoryAuth extends AccountAuth {
  constructor(
    options: AuthOptions,
    {
      clock,
    }: {
      /** A replacement for the system clock, intended for tests. */
      readonly clock?: Clock;
    } = {},
  ) {
    super("memory", rules.read(options), new MemoryRecords(), clock);
  }
}

class MemoryRecords implements AuthRecords {
  readonly #accounts = new Map<string, AccountRecord>();
  readonly #rules = new RuleTable();

  async addAccount(account: AccountRecord): Promise<boolean> {
    if (this.#accounts.has(account.id)) return false;
    if (this.#accounts.size >= maxAccounts) throw tooMany("accounts", maxAccounts);
    this.#accounts.set(account.id, account);
    return true;
  }

  async account(id: string): Promise<AccountRecord | undefined> {
    return this.#accounts.get(id);
  }

  async deleteAccount(id: string): Promise<void> {
    this.#accounts.delete(id);
  }

  async setRule(rule: Rule): Promise<void> {
    if (this.#rules.size >= maxRules && !this.#rules.has(rule.id)) {
      throw tooMany("rules", maxRules);
    }
    this.#rules.set(rule.id, rule);
  }

  async deleteRule(id: string): Promise<void> {
    this.#rules.delete(id);
  }

  async rules(): Promise<RuleTable> {
    return this.#rules;
  }

  async close(): Promise<void> {}
}

function tooMany(what: string, count: number): StatusError {
  const text = `MemoryAuth has reached its limit of ${count} ${what}: delete some, or use PortalAuth`;
  return new StatusError(Status.RESOURCE_EXHAUSTED, text);
}
