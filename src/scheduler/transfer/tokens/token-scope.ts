// Decides which keys a deploy token may read. A kind of key that is not listed here is invisible.

import { ControlError } from "../../shared/model/control-error.ts";
import { plannerElection, prefixes, tokenKeys } from "../../shared/model/keys.ts";
import { appOf, isName } from "../../shared/model/names.ts";
import { eventRecordSchema } from "../../shared/model/records.ts";
import { parseRecord } from "../../shared/store/record.ts";
import type { Entry } from "../../shared/store/store.ts";

const { workers, revisions, deployments, data, claims, listeners, results, schedules } = prefixes;
const { agents, backups } = prefixes;
/** These records describe machines. Only a failed backup can name a worker. */
const common = [agents, prefixes.accesses, prefixes.drains, backups, `${plannerElection}/`];
const workerOnly = [workers, deployments, data, schedules, prefixes.outages, tokenKeys.marks];
const workerFirst = [revisions, claims, listeners, results, prefixes.setbacks, prefixes.tails];
const agentFirst = [prefixes.orders, prefixes.states, prefixes.endpoints];
const workerPatterns = [
  new RegExp(`^(?:${workerOnly.join("|")})([^/]+)$`),
  new RegExp(`^(?:${workerFirst.join("|")}|secrets/)([^/]+)/`),
  new RegExp(`^(?:${agentFirst.join("|")})[^/]+/([^/]+)/`),
];
const code = [prefixes.artifacts, prefixes.artifactChunks, prefixes.chunkIndex];

export class TokenScope {
  /** Null stands for all apps. */
  readonly app: string | null;

  constructor(app: string | null) {
    this.app = app;
  }

  hasWorker(name = ""): boolean {
    return isName(name) && (this.app === null || appOf(name) === this.app);
  }

  hasCode(key: string): boolean {
    return code.some((prefix) => key.startsWith(this.app ? `${prefix}${this.app}/` : prefix));
  }

  mayRead(key: string): boolean {
    const isCommon = common.some((prefix) => key.startsWith(prefix));
    return isCommon || this.hasCode(key) || this.hasWorker(workerOfKey(key));
  }

  /** The caller must still filter the entries with `sees`. Chunks are too large to list. */
  mayList(prefix: string): boolean {
    if (prefix.startsWith(prefixes.artifactChunks)) return false;
    const spansApps = prefix.startsWith(prefixes.all) && workerOfKey(prefix) === undefined;
    return spansApps || this.mayRead(prefix);
  }

  sees(entry: Entry): boolean {
    if (!entry.key.startsWith(prefixes.events)) return this.mayRead(entry.key);
    return this.hasWorker(parseRecord(eventRecordSchema, entry)?.worker);
  }

  refusal(action: string): ControlError {
    const text = `The deploy token for ${this.app ?? "all apps"} may not ${action}`;
    const hint =
      "a token for APP manages the workers APP and APP.NAME; do anything else on the server";
    return new ControlError("forbidden", text, { hint });
  }
}

export function workerOfKey(key: string): string | undefined {
  return workerPatterns.map((pattern) => pattern.exec(key)?.[1]).find(Boolean);
}
