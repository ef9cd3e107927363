// The checkers' reference model of the store. It keeps a list of all versions of each key and never
// compacts.

import {
  type Action,
  isWithin,
  type ObservedEvent,
  type ObservedKeyValue,
  type Step,
  type StepResult,
} from "./history.ts";

export type WriteAction = Extract<Action, { kind: "write" }>;

export interface Executed {
  readonly succeeded: boolean;
  readonly results: readonly StepResult[];
  readonly changes: readonly ObservedEvent[];
}

interface Version {
  readonly revision: number;
  /** The key-value pair, or undefined for a tombstone. */
  readonly kv: ObservedKeyValue | undefined;
}

export class ReferenceStore {
  revision = 1;
  readonly #keys = new Map<string, Version[]>();

  /**
   * Returns the result that the action would have as the write at `revision`. Does not modify the
   * store.
   */
  execute(action: WriteAction, revision: number): Executed {
    const written = new Map<string, ObservedKeyValue | undefined>();
    const succeeded = action.compares.every((compare) => {
      const kv = this.at(compare.key, this.revision);
      if (compare.target === "modRevision") return (kv?.modRevision ?? 0) === compare.equals;
      return kv !== undefined && kv.value === compare.equals;
    });
    const changes: ObservedEvent[] = [];
    const results = (succeeded ? action.success : action.failure).map((step) =>
      this.#executeStep(step, revision, written, changes),
    );
    return { succeeded, results, changes };
  }

  apply(revision: number, events: readonly ObservedEvent[]): void {
    this.revision = revision;
    for (const { key, kv } of events) {
      const versions = this.#keys.get(key);
      if (versions) versions.push({ revision, kv });
      else this.#keys.set(key, [{ revision, kv }]);
    }
  }

  at(key: string, revision: number): ObservedKeyValue | undefined {
    const versions = this.#keys.get(key) ?? [];
    for (let i = versions.length - 1; i >= 0; i--) {
      const version = versions[i] as Version;
      if (version.revision <= revision) return version.kv;
    }
    return undefined;
  }

  /** Returns the keys in the range that exist at `revision`, in ascending order. */
  range(key: string, rangeEnd: string | undefined, revision: number): ObservedKeyValue[] {
    if (rangeEnd === undefined) {
      const kv = this.at(key, revision);
      return kv ? [kv] : [];
    }
    const found: ObservedKeyValue[] = [];
    for (const name of this.#keys.keys()) {
      if (!isWithin(name, key, rangeEnd)) continue;
      const kv = this.at(name, revision);
      if (kv) found.push(kv);
    }
    return found.sort((a, b) => (a.key < b.key ? -1 : 1));
  }

  #executeStep(
    step: Step,
    revision: number,
    written: Map<string, ObservedKeyValue | undefined>,
    changes: ObservedEvent[],
  ): StepResult {
    const { key } = step;
    if (step.kind === "put") {
      const old = written.has(key) ? written.get(key) : this.at(key, this.revision);
      const kv: ObservedKeyValue = {
        key,
        value: step.value,
        createRevision: old?.createRevision ?? revision,
        modRevision: revision,
        version: (old?.version ?? 0) + 1,
        lease: step.lease,
      };
      written.set(key, kv);
      changes.push({ type: "put", key, revision, kv });
      return { kind: "put" };
    }
    const live = this.#rangeWith(key, step.rangeEnd, written);
    if (step.kind === "get") return { kind: "get", kvs: live };
    for (const kv of live) {
      written.set(kv.key, undefined);
      changes.push({ type: "delete", key: kv.key, revision, kv: undefined });
    }
    return { kind: "delete", deleted: live.length };
  }

  #rangeWith(
    key: string,
    rangeEnd: string | undefined,
    written: ReadonlyMap<string, ObservedKeyValue | undefined>,
  ): ObservedKeyValue[] {
    const live = this.range(key, rangeEnd, this.revision).filter((kv) => !written.has(kv.key));
    for (const [name, kv] of written) if (kv && isWithin(name, key, rangeEnd)) live.push(kv);
    return live.sort((a, b) => (a.key < b.key ? -1 : 1));
  }
}

export function sameKeyValues(
  a: readonly ObservedKeyValue[],
  b: readonly ObservedKeyValue[],
): boolean {
  return (
    a.length === b.length && a.every((kv, i) => textOf(kv) === textOf(b[i] as ObservedKeyValue))
  );
}

/** Returns a string that identifies the key-value pair of an event, for comparisons. */
export function changesOf(event: ObservedEvent): string {
  return event.kv === undefined ? "" : textOf(event.kv);
}

function textOf(kv: ObservedKeyValue): string {
  return `${kv.key}|${kv.value}|${kv.createRevision}|${kv.modRevision}|${kv.version}|${kv.lease}`;
}
