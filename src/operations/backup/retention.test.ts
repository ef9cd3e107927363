import fc from "fast-check";
import { expect, test } from "vitest";
import { fullName, incrementName } from "./backup-names.ts";
import { type Backups, orphansOf } from "./chain.ts";
import type { FullBackup } from "./full-backup.ts";
import type { IncrementInfo } from "./increment-reader.ts";
import type { Backup } from "./read-backups.ts";
import { planRetention, type RetentionRule } from "./retention.ts";

/** Each backup is taken at the second that equals its revision. */
const timeOf = (revision: number) => new Date(revision * 1_000).toISOString();

function full(revision: number, changes: Partial<FullBackup> = {}): FullBackup {
  const path = changes.path ?? fullName(revision);
  const facts = { compactRevision: 0, authRevision: 1, memberIds: ["m"], sizeBytes: 1 };
  return { path, sha256: path, revision, time: timeOf(revision), ...facts, ...changes };
}

function after(parent: Backup, revision: number, name?: string, clusterId = "c"): IncrementInfo {
  const [since, time] =
    "end" in parent ? [parent.end.revision, parent.end.time] : [parent.revision, parent.time];
  const path = name ?? incrementName(since, revision);
  const previous = { kind: "full", file: parent.path, sha256: parent.sha256, time } as const;
  return {
    path,
    sha256: `${parent.sha256} ${path}`,
    header: { format: 1, clusterId, since, previous },
    end: { revision, time: timeOf(revision), changes: 1, authRevision: 1 },
    sizeBytes: 1,
  };
}

function sorted(all: readonly Backup[]): Backups {
  const increments = all.filter((backup) => "header" in backup);
  return { fulls: all.filter((backup) => "memberIds" in backup), increments, damaged: [] };
}

function expired(all: readonly Backup[], rule: RetentionRule, current = ""): readonly Backup[] {
  const cluster = { id: "c", memberIds: ["m"] };
  return planRetention(sorted(all), rule, { cluster, current, nowMs: 100_000 }).expired;
}

const [a, b, c] = [full(10), full(40), full(70)];
const a1 = after(a, 20);
const a2 = after(a1, 30);
const b1 = after(b, 50);
const all = [a, a1, a2, b, b1, c];

test("a count keeps the newest chains, and deletes the others from their ends", () => {
  expect(expired(all, {})).toEqual([]);
  expect(expired(all, { keep: 3 })).toEqual([]);
  expect(expired(all, { keep: 2 })).toEqual([a2, a1, a]);
  expect(expired(all, { keep: 1 }, a.path)).toEqual([b1, b]);
});

test.each([1, 7])("a burst of %i days keeps a week of backups in bounded space", (days) => {
  const day = 86_400;
  const rule = { keep: 7, fullEveryMs: day * 1_000 };
  let kept: Backup[] = [];
  const take = (second: number) => {
    kept.push(full(second));
    const gone = expired(kept, rule);
    kept = kept.filter((backup) => !gone.includes(backup));
    return new Set(sorted(kept).fulls.map(({ revision }) => Math.floor(revision / day)));
  };
  for (let today = 1; today <= 10; today++) take(today * day);
  expect(kept).toHaveLength(7);
  for (let second = 10 * day + 7_200; second < (10 + days) * day; second += 900) {
    expect(take(second).size).toBe(7);
    expect(kept.length).toBeLessThanOrEqual(14);
    expect(kept).toContainEqual(full(10 * day));
  }
});

test("a burst leaves a period's longest chain, or its first if compaction has ended them all", () => {
  const rule = { keep: 2, fullEveryMs: 1_000_000 };
  const burst = [1_001, 1_002, 1_003, 1_004].map((at) => full(at, { compactRevision: at }));
  expect(expired([full(100), full(200), ...burst], rule)).toEqual([burst[1], full(100)]);
  expect(expired(burst, { ...rule, keep: 1 })).toHaveLength(3);
});

test("a period keeps the chain that restores its start, and always the newest one", () => {
  expect(expired(all, { keepForMs: 61_000 })).toEqual([]);
  expect(expired(all, { keepForMs: 45_000 })).toEqual([a2, a1, a]);
  expect(expired(all, { keepForMs: 1_000 })).toEqual([b1, b, a2, a1, a]);
  expect(expired(all, { keepForMs: 1_000, keep: 2 })).toEqual([a2, a1, a]);
  expect(expired(all, { keepForMs: 61_000, keep: 1 })).toEqual([]);
});

test("backups that a user named are kept with their predecessors, and are not counted", () => {
  const named = [after(a1, 25, "audit.inc"), full(5, { path: "a.db" }), full(90, { path: "b.db" })];
  expect(expired([...all, ...named], { keep: 2 })).toEqual([a2]);
});

test("the backups of another cluster are neither deleted nor counted", () => {
  const [old, recent] = [full(5), full(80, { memberIds: ["other"] })];
  const others = [old, after(old, 6, undefined, "other"), recent];
  expect(expired([...all, ...others], { keep: 2 })).toEqual([a2, a1, a]);
});

test("an orphan expires only if it precedes every kept chain", () => {
  const b2 = after(b1, 60);
  expect(expired([a, a2, b, b2, c], { keep: 2 })).toEqual([a2, a]);
});

test("no remaining backup loses a predecessor, wherever the deletion stops", () => {
  const step = fc.record({ parent: fc.option(fc.nat(), { freq: 3 }), isNamed: fc.nat(5) });
  fc.assert(
    fc.property(
      fc.array(step, { maxLength: 25 }),
      fc.integer({ min: 1, max: 3 }),
      (steps, keep) => {
        const made: Backup[] = [full(1)];
        for (const { parent, isNamed } of steps) {
          const revision = made.length + 1;
          const path = isNamed === 0 ? `named-${revision}` : undefined;
          if (parent === null) made.push(full(revision, path ? { path } : {}));
          else made.push(after(made[parent % made.length] as Backup, revision, path));
        }
        const remaining = new Set(made);
        for (const backup of expired(made, { keep })) {
          remaining.delete(backup);
          expect(orphansOf(sorted([...remaining]))).toEqual([]);
        }
        const generated = made.filter(({ path }) => path.startsWith("full-"));
        const kept = [...generated.slice(-keep), ...made.filter(({ path }) => /^named/.test(path))];
        expect(kept.filter((backup) => !remaining.has(backup))).toEqual([]);
      },
    ),
  );
});
