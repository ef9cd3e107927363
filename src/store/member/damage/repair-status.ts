// The state of a member's damage, repairs and scrubbing. One object serves the whole process,
// because a repair replaces the replica. Times are milliseconds since the Unix epoch.

/** `hash` means that the database is readable but differs from the majority's. */
export type DamageKind = "database" | "hash" | "log";

/** Damage that has not been repaired yet. */
export interface Damage {
  readonly kind: DamageKind;
  /** Names the file and the problem. */
  readonly finding: string;
  readonly foundAtMs: number;
  /** Set if this event, which is no fault of the disk, would explain the finding. */
  cause?: "powerCut" | "move" | "rejoin" | undefined;
  /** The repair's current step or obstacle, such as "fetching the database from m2". */
  activity: string;
  /** True while the repair cannot proceed without another member or the operator. */
  isBlocked: boolean;
  /** The progress of a transfer. Both are 0 if none is running. */
  doneBytes: number;
  totalBytes: number;
}

export interface ScrubStatus {
  /** When the last complete pass ended, or undefined if none has. */
  completedAtMs: number | undefined;
  /** The progress of the current pass. Both are 0 if none is running. */
  doneBytes: number;
  totalBytes: number;
}

export class RepairStatus {
  readonly scrub: ScrubStatus = { completedAtMs: undefined, doneBytes: 0, totalBytes: 0 };
  /** How often this process has found and repaired each kind of damage. */
  readonly found: Record<DamageKind, number> = { database: 0, hash: 0, log: 0 };
  readonly repaired: Record<DamageKind, number> = { database: 0, hash: 0, log: 0 };
  /** How often this process has stopped waiting for a voter that may hold writes which it lacks. */
  assumptions = 0;
  readonly #damages = new Map<DamageKind, Damage>();

  get damages(): readonly Damage[] {
    return [...this.#damages.values()];
  }

  /** Records damage unless some of that kind is known already. The repair updates the result. */
  onFound(kind: DamageKind, finding: string, foundAtMs: number, cause?: Damage["cause"]): Damage {
    const known = this.#damages.get(kind);
    if (known) return known;
    const progress = { activity: "", isBlocked: false, doneBytes: 0, totalBytes: 0 };
    const damage = { kind, finding, foundAtMs, cause, ...progress };
    this.#damages.set(kind, damage);
    // The counters are signs of a failing disk, which a copy is not.
    if (cause !== "move") this.found[kind]++;
    return damage;
  }

  /** Counts damage that was repaired as it was found. Other damage of its kind stays recorded. */
  onRepairedAtOnce(kind: DamageKind): void {
    this.found[kind]++;
    this.repaired[kind]++;
  }

  onRepaired(kind: DamageKind): void {
    const isCounted = this.#damages.get(kind)?.cause !== "move";
    if (this.#damages.delete(kind) && isCounted) this.repaired[kind]++;
  }
}
