// Checks and commits the transactions of a deploy token. The client is not trusted, so every change
// needs a rule here. A rule that compares with a stored record makes the commit conditional on it.
//
// The planner and agents run the specifications in workers, revisions and orders. A token can bring
// in a specification only through a worker's record, where spec-rules.ts checks it. A revision
// must repeat that record, and an order keeps its specification. The planner derives the workers
// APP.NAME from a record's `processes`, so each check of a record covers those as well.

import { isDeepStrictEqual } from "node:util";
import type { z } from "zod";
import type { SerialQueue } from "../../../base/async/serial-queue.ts";
import { tryParseJson } from "../../../base/encoding/try-parse-json.ts";
import { findRefusedField } from "../../commands/tokens/spec-rules.ts";
import { specOfRequest } from "../../commands/workers/spec-of-request.ts";
import { maxRuns } from "../../planner/plan/schedules.ts";
import { pinArtifact, requireSpace } from "../../shared/artifacts/stored-artifacts.ts";
import { requireOwnSpec } from "../../shared/changes/check-app.ts";
import { isImportedSecret } from "../../shared/changes/import-secrets.ts";
import { putWorker } from "../../shared/changes/worker-changes.ts";
import { storedName } from "../../shared/model/artifact.ts";
import { check } from "../../shared/model/check.ts";
import { withoutAddedStop } from "../../shared/model/compat/filled-in-stop.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { addedDomains, findTakenDomain } from "../../shared/model/domain-owners.ts";
import { keys, prefixes, tokenKeys } from "../../shared/model/keys.ts";
import { appOf, slotSchema } from "../../shared/model/names.ts";
import { processSpecs } from "../../shared/model/processes.ts";
import {
  generationsKept,
  orderRecordSchema,
  revisionRecordSchema,
  scheduleRecordSchema,
  type WorkerRecord,
  workerRecordSchema,
} from "../../shared/model/records.ts";
import { needsGeneration } from "../../shared/model/spec-changes.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import { parseRecord, recordsUnder } from "../../shared/store/record.ts";
import {
  type Change,
  type Commit,
  type Condition,
  putJson,
  type Store,
  unchangedKey,
} from "../../shared/store/store.ts";
import { requireAppLimits } from "./app-limits.ts";
import { refuseDroppedOrder } from "./compat/dropped-order.ts";
import { appsLosingEvidence } from "./compat/unmarked-history.ts";
import { markApps } from "./mark-apps.ts";
import { type TokenScope, workerOfKey } from "./token-scope.ts";

export interface TokenCaller {
  readonly store: Store;
  readonly scope: TokenScope;
  /** The name that the history records, regardless of the name that the client sends. */
  readonly by: string;
  /** Orders the app's writes of workers, which would otherwise all pass its limits at once. */
  readonly workerWrites: SerialQueue;
  /** Whether the client is 0.5.0 or earlier. See compat/dropped-order.ts. */
  readonly mayDropOrder?: boolean;
}

const deletable = [prefixes.workers, prefixes.revisions, prefixes.results, prefixes.setbacks];

/** Throws a ControlError and changes nothing if the token may not make one of the steps. */
export async function commitAs(
  caller: TokenCaller,
  conditions: readonly Condition[],
  changes: readonly Change[],
): Promise<Commit> {
  const { store, scope } = caller;
  for (const condition of conditions) {
    const key = "key" in condition ? condition.key : condition.missing;
    if (!scope.mayRead(key)) throw scope.refusal(`read ${key}`);
  }
  const checked = new CheckedTransaction(caller);
  try {
    // Workers come first, because other rules depend on them.
    const rank = (change: Change) => Number(!keyOf(change).startsWith(prefixes.workers));
    for (const change of changes.toSorted((a, b) => rank(a) - rank(b))) await checked.add(change);
  } catch (error) {
    // A change that was based on an outdated read must be retried, not refused.
    const probe = await store.commit(conditions, []);
    if (!probe.committed) return probe;
    throw error;
  }
  if (checked.codeBytes > 0) await requireSpace(store, checked.codeBytes);
  const all = [...conditions, ...checked.conditions];
  // The marks have their own transaction, because a batch of secrets leaves no room for them.
  const apps = new Set([
    ...checked.suppliedApps,
    ...(await appsLosingEvidence(store, checked.changes)),
  ]);
  const marks = await markApps(caller, [...apps]);
  const marked = marks.length > 0 && (await store.commit(all, marks));
  return marked && !marked.committed ? marked : store.commit(all, checked.changes);
}

class CheckedTransaction {
  readonly conditions: Condition[] = [];
  readonly changes: Change[] = [];
  /** The apps that get a secret or a new specification. */
  readonly suppliedApps = new Set<string>();
  codeBytes = 0;
  readonly #caller: TokenCaller;
  #worker: WorkerRecord | undefined;

  constructor(caller: TokenCaller) {
    this.#caller = caller;
  }

  async add(change: Change): Promise<void> {
    const { scope } = this.#caller;
    const key = keyOf(change);
    // `#putWorker` may have pruned the history already.
    if ("delete" in change && this.changes.some((it) => isDeepStrictEqual(it, change))) return;
    let allowed: Change | false = false;
    if (key === keys.uploadFence) {
      allowed = { put: key, value: "" };
    } else if (scope.hasCode(key)) {
      allowed = change;
      if ("put" in change) this.codeBytes += change.value.length;
    } else if (scope.hasWorker(workerOfKey(key))) {
      allowed = "put" in change ? await this.#put(key, change.value) : this.#delete(key);
    }
    if (!allowed) throw scope.refusal(`change ${key}`);
    this.changes.push(allowed);
  }

  #delete(key: string): Change | false {
    const name = workerOfKey(key) ?? "";
    const isAllowed =
      key === keys.deployment(name)
        ? isDeepStrictEqual(this.changes[0], { delete: keys.worker(name) })
        : deletable.some((prefix) => key.startsWith(prefix));
    return isAllowed && { delete: key };
  }

  async #put(key: string, value: string | Uint8Array): Promise<Change | false> {
    if (isImportedSecret(key)) {
      this.suppliedApps.add(appOf(workerOfKey(key) ?? ""));
      this.conditions.push({ missing: key });
      return { put: key, value };
    }
    const parse = <Schema extends z.ZodType>(schema: Schema) =>
      check(schema, tryParseJson(Buffer.from(value).toString()), `The value of ${key}`);
    if (key.startsWith(prefixes.workers)) return this.#putWorker(key, parse(workerRecordSchema));
    if (key.startsWith(prefixes.revisions) && this.#worker) {
      const { spec, generation, hasSharedCode, changedBy: by, changedAt: at } = this.#worker;
      if (key !== keys.revision(spec.name, generation)) return false;
      const sent = parse(revisionRecordSchema);
      const stored = await this.#read(key, revisionRecordSchema);
      const revision = stored ?? { ...sent, spec, generation, hasSharedCode, by, at };
      return putJson(key, { ...revision, commit: sent.commit });
    }
    if (key.startsWith(prefixes.orders)) {
      const { stop, restarts } = parse(orderRecordSchema);
      const stored = await this.#read(key, orderRecordSchema);
      return stored?.stop === false && putJson(key, { ...stored, stop, restarts });
    }
    if (!key.startsWith(prefixes.schedules)) return false;
    const schedule = parse(scheduleRecordSchema);
    const areSlots = schedule.runs.every((run) => slotSchema.safeParse(`at-${run}`).success);
    return areSlots && schedule.runs.length <= maxRuns && putJson(key, schedule);
  }

  async #putWorker(key: string, record: WorkerRecord): Promise<Change | false> {
    const { generation } = record;
    if (this.#worker || key !== keys.worker(record.spec.name)) return false;
    // The planner searches this list for each instance. `restoredBy` never makes a longer one.
    if ((record.restores?.length ?? 0) > generationsKept + 1) return false;
    const before = await this.#read(key, workerRecordSchema);
    const keepsSpec = before && (generation === before.generation || before.spec.partOf);
    const spec = keepsSpec ? withoutAddedStop(record.spec, before.spec) : record.spec;
    const isNewSpec = !before || needsGeneration(spec, before.spec);
    requireOwnSpec(spec, before?.spec);
    if (this.#caller.mayDropOrder) await refuseDroppedOrder(this.#caller.store, spec, before?.spec);
    const steps = isNewSpec ? [1] : [0, 1];
    if (before && !steps.includes(generation - before.generation)) return false;
    // A reused number would let the planner roll back to a revision that was not checked.
    if (generation !== before?.generation)
      this.conditions.push({ missing: keys.revision(spec.name, generation) });
    // The fence keeps two tokens from claiming one address at the same time.
    const held = before && !before.stopped ? portsOf(before.spec) : [];
    const ports = portsOf(spec).filter((port) => !held.includes(port));
    const domains = addedDomains(spec, before?.spec);
    if (ports.length + domains.length > 0) {
      await this.#read(tokenKeys.addressFence);
      this.changes.push({ put: tokenKeys.addressFence, value: "" });
    }
    const { entries } = await this.#caller.store.read([prefixes.workers]);
    const records = recordsUnder(entries, "", workerRecordSchema);
    const specs = records.map((other) => other.spec);
    const isOwn = ({ name }: WorkerSpec) => appOf(name) === appOf(spec.name);
    const foreign = specs.filter((other) => !isOwn(other));
    // Unlike an operator, a token cannot take the port of a stopped worker or of another host.
    const taken = foreign.flatMap(portsOf);
    const conflict =
      findTakenDomain(domains, foreign)?.host ?? ports.find((port) => taken.includes(port));
    if (conflict) {
      const text = `"${spec.name}" cannot use ${conflict}: it belongs to another app`;
      throw new ControlError("conflict", text, { hint: "choose another one" });
    }
    const hasSharedCode = isNewSpec
      ? await this.#admit(spec, specs.filter(isOwn))
      : before.hasSharedCode;
    requireAppLimits(
      record,
      records.filter((other) => isOwn(other.spec)),
    );
    // The history stays bounded even if the client does not prune it.
    if (generation > generationsKept)
      this.changes.push({ delete: keys.revision(spec.name, generation - generationsKept) });
    const derived = before?.derived;
    this.#worker = { ...record, spec, hasSharedCode, derived, changedBy: this.#caller.by };
    return putWorker(this.#worker);
  }

  /** Checks a new specification and pins its code. Returns the record's `hasSharedCode`. */
  async #admit(spec: WorkerSpec, granted: readonly WorkerSpec[]) {
    const { store, scope } = this.#caller;
    specOfRequest(spec);
    const mayUseCode = await this.#mayUseCode(spec, granted);
    // An operator's settings also count in a process that the planner has not written yet.
    const all = granted.flatMap((other) => [other, ...processSpecs(other)]);
    const refused = findRefusedField({ spec, granted: all, mayUseCode });
    if (refused) throw scope.refusal(`set \`${refused.field}\` like this: it ${refused.message}`);
    this.suppliedApps.add(appOf(spec.name));
    const pin = await pinArtifact(store, spec.artifact);
    this.conditions.push(...pin.conditions);
    this.changes.push(...pin.changes);
    return pin.isShared;
  }

  /** Allows the token's uploads, and any code that an operator has deployed to the app. */
  async #mayUseCode({ name, artifact }: WorkerSpec, granted: readonly WorkerSpec[]) {
    const { store, scope } = this.#caller;
    if (!artifact) return true;
    if (!artifact.url && scope.hasCode(keys.artifact(storedName(artifact)))) return true;
    const { entries } = await store.read([`${prefixes.revisions}${name}/`]);
    const earlier = recordsUnder(entries, "", revisionRecordSchema).map(({ spec }) => spec);
    return [...granted, ...earlier].some((other) => isDeepStrictEqual(other.artifact, artifact));
  }

  async #read<Schema extends z.ZodType>(key: string, schema?: Schema) {
    const [entry] = (await this.#caller.store.readKeys([key])).entries;
    this.conditions.push(unchangedKey(key, entry));
    return entry && schema && parseRecord(schema, entry);
  }
}

function keyOf(change: Change): string {
  return "put" in change ? change.put : change.delete;
}

function portsOf(main: WorkerSpec): string[] {
  return [main, ...processSpecs(main)].flatMap(({ expose }) =>
    expose ? `port ${expose.port}` : [],
  );
}
