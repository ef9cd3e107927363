// As whom an agent comes to the store, and who else is there: so it knows, when it is refused, whether others are as well.
// Read before, since who is refused can not ask any more.

import type { Logger } from "../../base/log/logger.ts";
import { LiveView } from "../../client/live-view.ts";
import type { Clock } from "../../io/time/clock.ts";
import { keys, prefixes } from "../model/keys.ts";
import { type AccessRecord, accessRecordSchema } from "../model/records.ts";
import { recordOf } from "../store/record.ts";
import type { Change, Store } from "../store/store.ts";

/** Written in one transaction with the agent's record. */
export function accessChange(agent: string, record: AccessRecord): Change {
  return { put: keys.access(agent), value: JSON.stringify(record) };
}

export interface AccessOptions {
  readonly agent: string;
  /** Of the agent's record. */
  readonly createRevision: number;
  readonly user: string;
  /** Of its certificate: who is nobody by name may be somebody by that, once the store has users. */
  readonly certificate?: string | undefined;
  readonly leaseTtlMs: number;
}

export class AccessView {
  readonly #options: AccessOptions;
  readonly #store: Store;
  readonly #view: LiveView;
  #user: string;

  constructor(
    options: AccessOptions,
    dependencies: { readonly store: Store; readonly clock: Clock; readonly log: Logger },
  ) {
    this.#options = options;
    this.#user = options.user;
    this.#store = dependencies.store;
    this.#view = new LiveView({ prefixes: [prefixes.accesses] }, dependencies);
  }

  get user(): string {
    return this.#user;
  }

  /** Finds out whether the certificate counts. Called again and again, since users may be turned on. Never rejects. */
  async refresh(): Promise<void> {
    const { agent, createRevision, certificate, leaseTtlMs } = this.#options;
    if (certificate === undefined || this.#user !== "") return;
    try {
      if (await this.#store.letsInAnybody()) return;
      const user = `certificate ${certificate}`;
      const isOurs = { key: keys.agent(agent), createRevision };
      const { committed } = await this.#store.commit(
        [isOurs],
        [accessChange(agent, { user, leaseTtlMs })],
      );
      if (committed) this.#user = user;
    } catch {
      // It is refused, or the store is away.
    }
  }

  /** Whether nobody takes this agent's work when the store refuses it: see cut-off.ts. */
  get isLeftAlone(): boolean {
    // The planner sees for itself that nobody is let in.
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
