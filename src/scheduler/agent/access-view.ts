// Tracks which store user each agent connects as. When the store rejects this agent, the view shows
// whether it rejects the other agents too. The records are watched in advance, because a rejected
// agent can no longer read them.

import { LiveView } from "../../client/watch/live-view.ts";
import { keys, prefixes } from "../model/keys.ts";
import { type AccessRecord, accessRecordSchema } from "../model/records.ts";
import { recordOf } from "../store/record.ts";
import { type Change, putJson, type Store, type StoreDependencies } from "../store/store.ts";

/**
 * Returns the write of an agent's access record. Commit it in the same transaction as the agent's
 * record.
 */
export function accessChange(agent: string, record: AccessRecord): Change {
  return putJson(keys.access(agent), record);
}

export interface AccessOptions {
  readonly agent: string;
  /** Create revision of the agent's record. */
  readonly createRevision: number;
  readonly user: string;
  /**
   * Name in the agent's client certificate. Once authentication is enabled, it can identify an
   * agent that has no user.
   */
  readonly certificate?: string | undefined;
  readonly leaseTtlMs: number;
}

export class AccessView {
  readonly #options: AccessOptions;
  readonly #store: Store;
  readonly #view: LiveView;
  #user: string;

  constructor(options: AccessOptions, dependencies: StoreDependencies) {
    this.#options = options;
    this.#user = options.user;
    this.#store = dependencies.store;
    this.#view = new LiveView({ prefixes: [prefixes.accesses] }, dependencies);
  }

  get user(): string {
    return this.#user;
  }

  /**
   * Records the certificate as the agent's user once the store requires authentication. Call it
   * periodically, because authentication can be enabled at any time. Never rejects.
   */
  async refresh(): Promise<void> {
    const { agent, createRevision, certificate, leaseTtlMs } = this.#options;
    if (certificate === undefined || this.#user !== "") return;
    try {
      if (await this.#store.allowsAnonymous()) return;
      const user = `certificate ${certificate}`;
      const isOurs = { key: keys.agent(agent), createRevision };
      const { committed } = await this.#store.commit(
        [isOurs],
        [accessChange(agent, { user, leaseTtlMs })],
      );
      if (committed) this.#user = user;
    } catch {
      // The store rejected the request or is unreachable. The next call retries.
    }
  }

  /** Whether this agent keeps its claims when the store rejects it. See lease-watchdog.ts. */
  get keepsClaims(): boolean {
    // The planner can detect that the store rejects anonymous clients.
    if (this.#user === "") return true;
    if (this.#view.revision === 0) return false;
    for (const [key, entry] of this.#view.under(prefixes.accesses)) {
      if (key === keys.access(this.#options.agent)) continue;
      if (recordOf(accessRecordSchema, entry)?.user !== this.#user) return false;
    }
    return true;
  }

  close(): Promise<void> {
    return this.#view.close();
  }
}
