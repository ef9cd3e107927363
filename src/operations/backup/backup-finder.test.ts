import fc from "fast-check";
import { expect, test } from "vitest";
import { OperationError } from "../../base/operation-error.ts";
import { BackupError, UnreadableBackupError } from "./backup-errors.ts";
import { BackupFinder } from "./backup-finder.ts";
import { fullName, incrementName, numberedName } from "./backup-names.ts";
import { chainsOf } from "./chain.ts";
import { type Backup, sortBackups } from "./read-backups.ts";
import { chooseTarget, type Wanted } from "./restore-target.ts";
import { localStorage } from "./storage.ts";

/** A folder of backups that consist of their metadata. The nth backup is taken at n seconds. */
class Folder {
  files = new Map();
  reads: string[] = [];
  warnings: string[] = [];

  full(revision: number, cluster = "a") {
    const fields = { revision, compactRevision: revision, authRevision: 1, memberIds: [cluster] };
    return this.#add(fullName(revision), cluster, { ...fields, time: this.#now() });
  }

  increment(previous: Backup & { cluster: string }, changes: number) {
    const { revision: since, time } = "end" in previous ? previous.end : previous;
    const { cluster, sha256 } = previous;
    return this.#add(incrementName(since, since + changes), cluster, {
      header: { since, clusterId: cluster, previous: { sha256, time } },
      end: { revision: since + changes, time: this.#now() },
    });
  }

  find(wanted = {}) {
    const read = async (path: string) => {
      this.reads.push(path);
      if (this.files.get(path) instanceof Error) throw this.files.get(path);
      return this.files.get(path);
    };
    const files = [...this.files.keys()].map((path) => ({
      path,
      storage: { ...localStorage, read },
    }));
    return new BackupFinder(files, wanted, (text) => this.warnings.push(text)).find();
  }

  #now() {
    return new Date(this.files.size * 1_000).toISOString();
  }

  #add(name: string, cluster: string, fields: object) {
    let path = name;
    for (let copy = 2; this.files.has(path); copy++) path = numberedName(name, copy);
    this.files.set(path, { path, sha256: path, cluster, ...fields });
    return this.files.get(path);
  }
}

/** Seven chains that start at the revisions 100 to 700, and each end where the next one starts. */
function week() {
  const folder = new Folder();
  for (let day = 1; day <= 7; day++) {
    let last = folder.full(100 * day);
    for (let i = 0; i < 100; i++) last = folder.increment(last, 1);
  }
  return folder;
}

const faults = [
  new BackupError("damaged"),
  new UnreadableBackupError("archived"),
  new OperationError("outage"),
];
const choices: [Wanted, number, number][] = [
  [{}, 700, 800],
  [{ chain: fullName(300) }, 300, 400],
  [{ revision: 350 }, 300, 350],
  [{ timeMs: 252_000 }, 300, 350],
];

test.each(choices)("%j reads one chain and the starts of the others", async (wanted, from, to) => {
  const folder = week();
  const { chain, revision } = await folder.find(wanted);
  expect([chain.full.revision, revision]).toEqual([from, to]);
  expect(folder.reads.length).toBeLessThanOrEqual(to - from + 2 * 7 + 8);
});

test.each(choices)("%j succeeds if all other chains are unusable", async (wanted, from, to) => {
  for (const fault of faults) {
    const folder = week();
    for (const [path, { header, revision }] of folder.files) {
      const since = header?.since ?? revision;
      if (since < from || since >= from + 100) folder.files.set(path, fault);
    }
    folder.files.set("notes.db", fault);
    expect((await folder.find(wanted)).revision).toBe(to);
  }
});

test.each([fullName(700), incrementName(750, 751), incrementName(799, 800), "latest.inc"])(
  "the latest state is not replaced by an older one if %s is unusable",
  async (path) => {
    for (const fault of faults) {
      const folder = week();
      folder.files.set(path, fault);
      await expect(folder.find()).rejects.toThrow(fault.message);
    }
  },
);

test("a stray file does not fail the restore of a chain that was named", async () => {
  const folder = week();
  folder.files.set("manual.inc", faults[0]);
  expect((await folder.find({ chain: fullName(700) })).revision).toBe(800);
});

test("a gap fails the restore of its own chain only", async () => {
  const folder = week();
  folder.files.delete(incrementName(350, 351));
  await expect(folder.find({ chain: fullName(300) })).rejects.toThrow("missing a predecessor");
  expect((await folder.find()).revision).toBe(800);
});

test("a later cluster with lower revisions is noticed although its full backup is lost", async () => {
  const folder = week();
  const full = folder.full(150, "b");
  folder.increment(full, 2);
  folder.files.delete(full.path);
  await expect(folder.find()).rejects.toThrow(`${incrementName(150, 152)} is newer`);
});

test("a gap causes a warning only if it is before the wanted time", async () => {
  const folder = week();
  folder.files.delete(incrementName(350, 351));
  expect([(await folder.find({ timeMs: 252_000 })).revision, folder.warnings]).toEqual([350, []]);
  expect((await folder.find({ timeMs: 260_000 })).revision).toBe(350);
  expect(folder.warnings).toEqual([expect.stringContaining("is missing a predecessor")]);
});

test.each(choices.slice(1))("%j reports that a needed backup is archived", async (wanted) => {
  for (const path of [fullName(300), incrementName(320, 321)]) {
    const folder = week();
    folder.files.set(path, faults[1]);
    await expect(folder.find(wanted)).rejects.toThrow("archived");
  }
});

test("with forks and several clusters, the choice equals the one from reading every file", async () => {
  const step = fc.tuple(fc.nat(11), fc.nat(3), fc.nat(2));
  const wish = fc.oneof(
    fc.constant({}),
    fc.record({ revision: fc.nat(30) }),
    fc.record({ timeMs: fc.nat(25_000) }),
  );
  const outcome = (choosing: Promise<unknown>) =>
    choosing.catch((error) => error.message.replace(/.* start /, ""));
  const property = fc.asyncProperty(
    fc.array(step, { maxLength: 25, size: "max" }),
    wish,
    async (steps, wanted) => {
      const folder = new Folder();
      const revisions: Record<string, number> = {};
      const taken = [folder.full(2)];
      for (const [kind, back, changes] of steps) {
        const base = taken.at(kind % 4 === 0 ? -1 - back : -1) ?? taken[0];
        const cluster = kind === 0 && back > 1 ? "b" : base.cluster;
        revisions[cluster] = (revisions[cluster] ?? 2) + changes + Number(kind > 3);
        const revision = revisions[cluster];
        if (kind > 3) taken.push(folder.increment(base, revision - (base.end ?? base).revision));
        else taken.push(folder.full(revision, cluster));
      }
      const choose = async () => chooseTarget(chainsOf(sortBackups(taken)), wanted, () => {});
      expect(await outcome(folder.find(wanted))).toEqual(await outcome(choose()));
    },
  );
  await fc.assert(property, { numRuns: 500 });
});
