// Keeps what a deleted app leaves in the store from passing to a later app of the same name.
//
// Tokens and secrets are tied to an app only by its name. Its secrets cannot simply be deleted with
// it, because its kept data may be encrypted with them. They are moved to a directory that is not a
// worker's name instead, so no deploy token can read them or refer to them.

import { readSpecs } from "../../shared/changes/apply-workers.ts";
import { type EraseRequest, eraseFeature } from "../../shared/model/agent-requests.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { appOf } from "../../shared/model/names.ts";
import { agentRecordSchema } from "../../shared/model/records.ts";
import { markKeyOf } from "../../shared/model/token-marks.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import { recordOf } from "../../shared/store/record.ts";
import { type Entry, type Store, unchangedEntry } from "../../shared/store/store.ts";
import { queryAgentJson } from "../cluster/query-agent.ts";

export interface AppRemains {
  readonly workers: readonly WorkerSpec[];
  readonly secrets: readonly Entry[];
  /** The names of the workers, existing or deleted, that have kept data. */
  readonly data: readonly string[];
  /** The workers of other apps that use those secrets or that data. */
  readonly users: readonly string[];
}

export async function findRemains(store: Store, app: string): Promise<AppRemains> {
  const specs = [...(await readSpecs(store)).values()];
  const { entries } = await store.read([`secrets/${app}`, prefixes.data + app]);
  const isOwn = (worker = "") => appOf(worker) === app;
  const isOwnSecret = (key: string) => isOwn(/^secrets\/([^/]+)\//.exec(key)?.[1]);
  const isUser = ({ name, secrets, configuration, dataOf }: WorkerSpec) =>
    !isOwn(name) &&
    (isOwn(dataOf) || [secrets, configuration].flatMap(Object.values).some(isOwnSecret));
  return {
    workers: specs.filter(({ name }) => isOwn(name)),
    secrets: entries.filter(({ key }) => isOwnSecret(key)),
    data: entries
      .filter(({ key }) => key.startsWith(prefixes.data))
      .map(({ key }) => key.slice(prefixes.data.length))
      .filter(isOwn),
    users: specs.filter(isUser).map(({ name }) => name),
  };
}

/**
 * Erases the logs and files of an app that has no workers. Returns the agents that have its logs
 * but cannot erase them, because they are offline or too old.
 */
export async function eraseFiles(
  store: Store,
  app: string,
  deletesData: boolean,
): Promise<string[]> {
  const erased = new Set<string>();
  for (const entry of (await store.read([prefixes.agents])).entries) {
    const record = recordOf(agentRecordSchema, entry);
    if (!record?.features?.includes(eraseFeature)) continue;
    const [agent, request] = [record.name, { app, deletesData }];
    const query = { agent, kind: "eraseRequest", request, timeoutMs: 60_000 } as const;
    const reply = (await queryAgentJson<EraseRequest>(store, query)) ?? "it did not respond";
    if (reply !== true) {
      const message = `Cannot erase the files of ${app} on agent ${agent}: ${reply}`;
      throw new ControlError("unavailable", message, { hint: "run the command again" });
    }
    erased.add(agent);
  }
  const skipped = new Set<string>();
  for (const { key } of (await store.read([prefixes.tails + app])).entries) {
    const [worker = "", , agent = ""] = key.slice(prefixes.tails.length).split("/");
    if (appOf(worker) !== app) continue;
    if (!erased.has(agent)) skipped.add(agent);
    await store.commit([], [{ delete: key }]);
  }
  return [...skipped];
}

/** Deletes the app's mark, unless something remains that a deploy token may have written. */
export async function removeMark(store: Store, app: string): Promise<void> {
  const { workers, secrets, data } = await findRemains(store, app);
  if (workers.length + secrets.length + data.length === 0)
    await store.commit([{ missing: keys.worker(app) }], [{ delete: markKeyOf(app) }]);
}

export async function hasKeptData(store: Store, worker: string): Promise<boolean> {
  return (await store.readKeys([keys.data(worker)])).entries.length > 0;
}

/**
 * Moves each secret in one transaction, and returns the prefix of the new keys. A new key ends in
 * the revision at which its value was stored, and then in ".current" if `current` lists it.
 */
export async function archiveSecrets(
  store: Store,
  app: string,
  secrets: readonly Entry[],
  current: readonly string[] = [],
): Promise<string> {
  const prefix = `secrets/.deleted/${app}/`;
  for (const entry of secrets) {
    const name = entry.key.slice("secrets/".length);
    // The revision keeps a second app of this name from overwriting the secrets of the first.
    const suffix = `.${entry.modRevision}${current.includes(entry.key) ? ".current" : ""}`;
    const put = prefix + name.replace(/@\w+$/, "") + suffix;
    await store.commit(
      [unchangedEntry(entry)],
      [{ put, value: entry.value }, { delete: entry.key }],
    );
  }
  return prefix;
}
