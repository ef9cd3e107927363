// Decides which changes of directories survive a power cut. It promises as little as POSIX does:
//
// - A change is durable once its directory has been synced. A rename is atomic, and is durable once
//   either of its directories has been synced.
// - Syncing a directory does not save the entry that leads to it, nor the contents of its files.
// - Any subset of the other changes may survive, as long as the result is a tree. A change therefore
//   needs the earlier changes of the same names, and the removal of a directory needs those that
//   emptied it.

export interface Directory<Entry> {
  readonly entries: Map<string, Entry>;
}

/** Sets a name in a directory, or removes it if `entry` is undefined. */
export interface Edit<Entry> {
  readonly directory: Directory<Entry>;
  readonly name: string;
  readonly entry: Entry | undefined;
}

interface Change<Entry> {
  readonly edits: readonly Edit<Entry>[];
  readonly undo: readonly Edit<Entry>[];
  readonly needs: readonly Change<Entry>[];
}

export class UnsyncedChanges<Entry> {
  /** The changes that a power cut may undo, oldest first. */
  readonly #changes = new Set<Change<Entry>>();

  /** Applies the edits as one change. `follows` selects further edits that it cannot outlive. */
  apply(edits: readonly Edit<Entry>[], follows?: (earlier: Edit<Entry>) => boolean): void {
    const isNeeded = (earlier: Edit<Entry>) =>
      edits.some((it) => it.directory === earlier.directory && it.name === earlier.name) ||
      follows?.(earlier);
    const needs = [...this.#changes].filter((change) => change.edits.some(isNeeded));
    const undo = edits.map((it) => ({ ...it, entry: it.directory.entries.get(it.name) }));
    this.#changes.add({ edits, undo, needs });
    edits.forEach(applyEdit);
  }

  /** Makes the changes of the selected directories durable. */
  sync(isSynced: (directory: Directory<Entry>) => boolean): void {
    for (const change of this.#changes) {
      if (change.edits.some(({ directory }) => isSynced(directory))) this.#save(change);
    }
  }

  /** Undoes the changes for which `survives` returns false, unless a surviving one needs them. */
  cutPower(survives: () => boolean): void {
    for (const change of this.#changes) if (survives()) this.#save(change);
    for (const { undo } of [...this.#changes].reverse()) undo.forEach(applyEdit);
    this.#changes.clear();
  }

  #save(change: Change<Entry>): void {
    if (this.#changes.delete(change)) for (const needed of change.needs) this.#save(needed);
  }
}

function applyEdit<Entry>({ directory, name, entry }: Edit<Entry>): void {
  if (entry === undefined) directory.entries.delete(name);
  else directory.entries.set(name, entry);
}
