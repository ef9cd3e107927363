// An Auth that stores each account and rule under a key in Portal or etcd, shared by all services.
// It watches the rules, so access decisions are local. While the store is unreachable, the last
// known rules stay in effect.

import type { Logger } from "../../base/log/logger.ts";
import { warningLog } from "../../base/log/text-log.ts";
import { Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import { parseJson } from "../../client/bytes.ts";
import { compare, type KeyspaceClient, op } from "../../client/index.ts";
import { ClientKeySource, type KeyChange } from "../../client/watch/key-source.ts";
import { LiveView } from "../../client/watch/live-view.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import { type CommonOptions, ComponentRules, commonKinds } from "../component-rules.ts";
import {
  AccountAuth,
  type AccountRecord,
  type AuthOptions,
  type AuthRecords,
  authKinds,
} from "./account-auth.ts";
import type { Rule } from "./auth.ts";
import { ruleSchema } from "./auth-schemas.ts";
import { RuleTable } from "./rule-table.ts";

/** The signing key, token lifetimes and key prefix of a `PortalAuth`. */
export interface PortalAuthOptions extends AuthOptions {
  /**
   * The prefix of all keys. Write access to this prefix amounts to control over all permissions.
   * Default "/micro/auth/".
   */
  readonly prefix?: string;
}

/** The client, clock and logger of a `PortalAuth`. */
export interface PortalAuthDependencies {
  /** The store's client. Closing the PortalAuth does not close it. */
  readonly client: KeyspaceClient;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
  /** Receives reports of problems. By default, errors become process warnings. */
  readonly log?: Logger;
}

const maxRulesBytes = 16 * 1024 * 1024;
/** How long an access decision waits for the initial load of the rules. */
const firstReadMs = 5_000;

const rules = new ComponentRules<PortalAuthOptions & CommonOptions>("a PortalAuth", {
  prefix: Kind.bytes,
  ...authKinds,
  ...commonKinds,
});

/** Stores accounts and access rules in Portal or etcd, where all services share them. */
export class PortalAuth extends AccountAuth {
  constructor(
    client: KeyspaceClient,
    options: PortalAuthOptions & Omit<PortalAuthDependencies, "client">,
  );
  /** @deprecated Use `new PortalAuth(client, options)`. */
  constructor(options: PortalAuthOptions, dependencies: PortalAuthDependencies);
  constructor(first: object, second?: object) {
    const options = rules.readArguments("client", first, second);
    const { prefix = "/micro/auth/" } = options;
    super("portal", options, new PortalRecords(prefix, options), options.clock);
  }
}

class PortalRecords implements AuthRecords {
  readonly #client: KeyspaceClient;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #rules = new RuleTable();
  /**
   * The watched rules. Created on first use, because a process that only issues tokens does not
   * need them.
   */
  #view: LiveView | undefined;

  constructor(prefix: string, { client, clock, log }: PortalAuthDependencies) {
    this.#client = client.namespace(prefix);
    this.#clock = clock ?? systemClock;
    this.#log = (log ?? warningLog(this.#clock)).named("auth");
  }

  async addAccount(account: AccountRecord): Promise<boolean> {
    const key = accountKey(account.id);
    const adding = this.#client.txn().when(compare.missing(key));
    return (await adding.do(op.put(key, JSON.stringify(account))).commit()).succeeded;
  }

  async account(id: string): Promise<AccountRecord | undefined> {
    const found = await this.#client.get(accountKey(id));
    return found?.json<AccountRecord>();
  }

  async deleteAccount(id: string): Promise<void> {
    await this.#client.delete(accountKey(id));
  }

  async setRule(rule: Rule): Promise<void> {
    const { revision } = await this.#client.put(ruleKey(rule.id), JSON.stringify(rule));
    await this.#view?.reaches(revision);
  }

  async deleteRule(id: string): Promise<void> {
    const { revision, deleted } = await this.#client.delete(ruleKey(id));
    if (deleted > 0) await this.#view?.reaches(revision);
  }

  async rules(): Promise<RuleTable> {
    this.#view ??= this.#watchRules();
    if (this.#view.revision > 0) return this.#rules;
    await waitAtMost(this.#clock, firstReadMs, this.#view.ready);
    if (this.#view.revision > 0) return this.#rules;
    throw new StatusError(
      Status.UNAVAILABLE,
      "The access rules have not been loaded from the store yet",
    );
  }

  async close(): Promise<void> {
    await this.#view?.close();
  }

  #watchRules(): LiveView {
    return new LiveView(
      {
        prefixes: [ruleKey("")],
        bytesMax: maxRulesBytes,
        onChange: (changes) => {
          for (const change of changes) this.#applyChange(change);
        },
      },
      { store: new ClientKeySource(this.#client), clock: this.#clock, log: this.#log },
    );
  }

  #applyChange({ type, entry: { key, value } }: KeyChange): void {
    const rule = type === "put" ? parseRule(value) : undefined;
    const isValid = rule !== undefined && ruleKey(rule.id) === key;
    if (isValid) this.#rules.set(key, rule);
    else this.#rules.delete(key);
    if (type === "put" && !isValid) {
      this.#log.error("ignoring a malformed access rule", { key });
    }
  }
}

function accountKey(id: string): string {
  return `account/${encodeURIComponent(id)}`;
}

function ruleKey(id: string): string {
  return `rule/${encodeURIComponent(id)}`;
}

function parseRule(value: Uint8Array): Rule | undefined {
  try {
    return ruleSchema.safeParse(parseJson(value)).data;
  } catch {
    return undefined;
  }
}
