// Keeps a member running with a damaged database. A member with peers looks for a remedy meanwhile
// (repair/database/online-repair.ts).
//
// A read that needs a damaged block just fails. The hard case is a committed entry that needs one.
// Its transaction is rolled back, and what follows depends on whether another member can apply it.
//
// A member with other voters must not skip the entry. If only its reply needed the block, the entry is
// applied again without one. Otherwise the member *stalls*: it applies no further write, is never flushed
// again, and serves only serializable reads. A linearizable read would be wrong even for a key that was
// not written, because its header would name an outdated revision. The member still votes, replicates
// and applies membership changes. It refuses to propose a command that it knows would stall it, so that
// damage to the same value on every member does not stall them all.
//
// For the only voter, it matters whether the entry can have been applied before:
//
// - An entry of the term that this member leads has never been applied or acknowledged, so it is
//   skipped. A replay that could read the block would apply it, and shift every later revision. The
//   store is therefore flushed past the entry before its client is answered or another entry is
//   applied. `MetaKey.skippedEntries` names it for a salvage that replays from further back, and a
//   snapshot record in the WAL keeps the member from starting with an older database.
// - An older entry may have been acknowledged, and later ones may depend on its result. The store
//   becomes read-only and is never flushed again, so the WAL keeps all those entries for a salvage.
//   Reads fail for the keys that they could have written. Entries that change users, permissions or
//   members do not depend on keys, and are still applied in memory.
//
// A learner would apply a skipped entry and diverge. An entry is therefore skipped only while no learner
// follows the log, and it is dropped from the log in memory, so that a learner needs a snapshot to get
// past it. A member that has ever skipped an entry takes nothing from a learner.

import { assert } from "../../../base/assert.ts";
import { Wakeup } from "../../../base/async/wakeup.ts";
import { asBuffer } from "../../../base/bytes.ts";
import type { Logger } from "../../../base/log/logger.ts";
import { Status, StatusError } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { ConfChangeKind } from "../../../wire/conf-change.ts";
import { MalformedRequestError } from "../../../wire/decode-request.ts";
import { damagedDataPrefix } from "../../../wire/errors.ts";
import { UnappliedWrites } from "../../mvcc/state/unapplied-writes.ts";
import type { Store } from "../../mvcc/store.ts";
import type { LogStorage } from "../../raft/log-storage.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { Entry } from "../../raft/types.ts";
import { DatabaseDamagedError } from "../../storage/errors.ts";
import { CommandField } from "../apply/command-field.ts";
import { neededValues } from "../apply/needed-values.ts";
import { rangeEndOf } from "../apply/range-options.ts";
import { MetaKey, type StateMachine } from "../apply/state-machine.ts";
import type { CatchUps } from "../log/catch-ups.ts";
import type { Log } from "../log/log.ts";
import { encodeConfState } from "../membership/conf-state.ts";
import type { Membership } from "../membership/membership.ts";
import type { Damage, RepairStatus } from "./repair-status.ts";
import type { Scrubber } from "./scrubber.ts";

export interface DamageContainmentDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly store: Store;
  readonly log: Log;
  readonly raw: RawNode;
  readonly storage: LogStorage;
  readonly catchUps: CatchUps;
  readonly membership: Membership;
  readonly stateMachine: StateMachine;
  readonly repairStatus: RepairStatus;
  readonly scrubber: Scrubber;
  readonly fail: (error: Error) => void;
}

/** The most WAL that is kept for a salvage. */
export const maxSalvageLogBytes = 1024 ** 3;
/** `check` reads at most this many values of a command. */
const maxCheckedValues = 128;
const remedy = "stop the member and run `portal snapshot salvage`";
const learnerAdvice =
  ". No learner has supplied a sound copy, and none can be sent one; first start a learner that had caught up, or remove the learners with `portal member remove`";

/** Commands that go through the log although clients need them only to read. */
const readingCommands: ReadonlySet<number> = new Set([
  CommandField.alarm,
  CommandField.authenticate,
  CommandField.authStatus,
  CommandField.authUserGet,
  CommandField.authUserList,
  CommandField.authRoleGet,
  CommandField.authRoleList,
]);

export class DamageContainment {
  /** False if repair is off, so that damage stops the member. */
  readonly isPossible: boolean;
  /** The first damage that the member lives with. */
  damage: DatabaseDamagedError | undefined;
  /** The damage that has ended history compaction until the next start. */
  compactionDamage: DatabaseDamagedError | undefined;
  /** Set while a member with other voters cannot apply entries. */
  stall: { readonly error: StatusError; readonly sinceMs: number } | undefined;
  /** True while every peer is damaged too, and this member has failed to rebuild its database. */
  isEverywhere = false;
  /** Wakes at the first damage, and when the member stops applying entries. */
  readonly worsened = new Wakeup();
  /** A skipped entry stays in the WAL, from which a new member could be served until a restart. */
  #hasSkipped = false;
  #hasEverSkipped: boolean;
  #effect = "";
  readonly #dependencies: DamageContainmentDependencies;
  readonly #logger: Logger;
  readonly #damagedFiles = new Set<string>();

  constructor(
    options: { readonly autoRepair?: boolean },
    dependencies: DamageContainmentDependencies,
  ) {
    this.isPossible = options.autoRepair !== false;
    this.#hasEverSkipped = dependencies.store.getMeta(MetaKey.skippedEntries) !== undefined;
    this.#dependencies = dependencies;
    this.#logger = dependencies.logger.named("repair/containment");
    dependencies.store.onDamage = (error) => this.#onDamage(error);
    dependencies.store.backend.toleratesDamage = () => this.isPossible;
    dependencies.store.backend.isReplicated = () => this.#hasOtherVoters();
    // A read error can pass.
    dependencies.scrubber.onVerified = (path) => this.#damagedFiles.delete(path) && this.review();
  }

  /** True if the member is damaged, and may use its peers' data to replace its database. */
  get isRepairable(): boolean {
    const hasPeers = this.#dependencies.membership.list().length > 1;
    return (
      this.damage !== undefined && hasPeers && (!this.#hasEverSkipped || this.#hasOtherVoters())
    );
  }

  #hasOtherVoters(): boolean {
    const { membership, raw } = this.#dependencies;
    return !membership.isOnlyVoter(raw.id);
  }

  /** Returns true if another member is receiving this leader's entries as they are appended. */
  #isFollowed(): boolean {
    const { raw } = this.#dependencies;
    return raw.status().progress.some(({ id, state }) => id !== raw.id && state === "replicate");
  }

  /** Called when the store has switched to a snapshot, which ends all effects of the damage. */
  onAdopted(): void {
    this.stall = this.compactionDamage = undefined;
    this.review();
  }

  /** Reports how the search for a remedy is going. The only voter's status keeps its own advice. */
  reportRepair(activity: string, isBlocked: boolean): Damage {
    const { repairStatus, clock } = this.#dependencies;
    assert(this.damage !== undefined, "only a damaged member reports a repair");
    const status = repairStatus.onFound("database", this.damage.finding, clock.wallNow());
    if (!this.#hasOtherVoters()) return status;
    if (activity !== status.activity)
      this.#logger[isBlocked ? "warn" : "info"](`the repair is ${activity}`);
    return Object.assign(status, { activity, isBlocked });
  }

  /** Forgets damage that is gone. */
  review(): void {
    if (!this.damage) return;
    const { store, clock, repairStatus } = this.#dependencies;
    const files = store.backend.tableFiles?.();
    if (store.unapplied || [...this.#damagedFiles].some((path) => files?.has(path)))
      return void (this.#hasOtherVoters() || this.#describe(this.damage.finding));
    if (this.#hasSkipped || this.compactionDamage) {
      if (this.#hasOtherVoters()) return;
      const status = repairStatus.onFound("database", this.damage.finding, clock.wallNow());
      status.activity = "the damage is gone; restart the member to complete its recovery";
      return;
    }
    this.damage = undefined;
    this.isEverywhere = false;
    this.#damagedFiles.clear();
    repairStatus.onRepaired("database");
    this.#logger.warn("the damaged files were replaced or are readable again; no data was lost");
  }

  /** Throws for any membership change of a damaged member, except for the removal of a learner. */
  checkConfChange({ type }: { readonly type: number }): void {
    if (this.damage && type !== ConfChangeKind.removeNode) throw this.damage;
  }

  /** Returns the error for a command that a read-only member must not propose. */
  refusal(field: CommandField): StatusError | undefined {
    const { store, log } = this.#dependencies;
    const isForStart =
      field === CommandField.clusterMemberAttrSet || field === CommandField.clusterVersionSet;
    if (!store.unapplied || isForStart) return undefined;
    const hasRoom = log.bytesAfter(store.consistentIndex) < maxSalvageLogBytes;
    return hasRoom && readingCommands.has(field) ? undefined : store.unapplied.error;
  }

  /** Returns the error for a command that is known to need a damaged block. */
  check(field: number, message: Uint8Array, start: number, end: number): StatusError | undefined {
    // A later compaction lets a rebuild omit the changes that no member can read.
    if (field === CommandField.compaction)
      return this.isEverywhere && this.#hasOtherVoters() ? undefined : this.compactionDamage;
    if (!this.#hasOtherVoters()) return undefined;
    try {
      let limit = maxCheckedValues;
      for (const keys of neededValues(field, message, start, end)) {
        const [key, rangeEnd] = [asBuffer(keys.key), keys.rangeEnd && rangeEndOf(keys.rangeEnd)];
        const range = { key, limit, ...(rangeEnd && { rangeEnd }) };
        if (limit > 0) this.#dependencies.store.visitRange(range, () => limit--);
      }
    } catch (error) {
      if (error instanceof DatabaseDamagedError) return error;
      if (!(error instanceof MalformedRequestError)) throw error;
    }
    return undefined;
  }

  /**
   * Rolls an entry back and returns true, if it has run into damage and must be applied all the same.
   * A single member can instead fail an entry that its proposer awaits.
   */
  undoForRetry(error: unknown, isAwaited: boolean): error is DatabaseDamagedError {
    const mustApply = !isAwaited || this.#hasOtherVoters();
    const isRetried = error instanceof DatabaseDamagedError && this.isPossible && mustApply;
    if (isRetried) this.#dependencies.store.openTxn?.rollBack();
    return isRetried;
  }

  /**
   * Handles an exception from applying `entry`, or rethrows it. The entry then counts as applied.
   * Resolves to the error for its client as soon as the next entry may be applied.
   */
  contain(error: unknown, entry: Entry): Promise<StatusError> {
    if (!(error instanceof DatabaseDamagedError) || !this.isPossible) throw error;
    const { store, stateMachine, raw, log, storage, catchUps } = this.#dependencies;
    this.#onDamage(error);
    store.openTxn?.rollBack();
    assert(!store.unapplied, "a store that applies no writes cannot run into damage");
    const isOwn = raw.role === "leader" && entry.term === raw.term && !raw.doubt;
    if (!isOwn || this.#hasOtherVoters() || this.#isFollowed())
      return Promise.resolve(this.#becomeReadOnly(error, entry));
    assert(
      raw.confState.voters.length === 1,
      "an entry that other voters apply must not be skipped",
    );
    stateMachine.skip(entry);
    this.#hasSkipped = this.#hasEverSkipped = true;
    const { index, term } = entry;
    storage.compact(index);
    catchUps.endAll();
    const confState = encodeConfState(stateMachine.confState);
    return store.flush(index).then(
      async () => {
        // The next append reports a WAL that cannot be written.
        await log.saveSnapshot({ index, term, confState }).catch(() => {});
        return error;
      },
      () => this.#becomeReadOnly(error, entry),
    );
  }

  #becomeReadOnly({ finding }: DatabaseDamagedError, entry: Entry): StatusError {
    const { store, stateMachine, raw, clock } = this.#dependencies;
    assert(store.consistentIndex < entry.index, "the database must end before an unapplied entry");
    let effect = `entry ${entry.index} of the log cannot be applied, so the member `;
    if (this.#hasOtherVoters()) {
      effect += "serves only serializable reads until it is repaired";
      const message = `${damagedDataPrefix}${finding}, and ${effect}.`;
      // With a finding, the readers of the history recognize the error as damage.
      const error = Object.assign(new StatusError(Status.UNAVAILABLE, message), { finding });
      store.unapplied = new UnappliedWrites(error, { notesKeys: false });
      this.stall = { error, sinceMs: clock.now() };
    } else {
      effect += "is read-only and serves only keys that were not written since";
      const message = `Cannot serve the request: ${finding}, and ${effect}. To recover, ${remedy}.`;
      store.unapplied = new UnappliedWrites(new StatusError(Status.DATA_LOSS, message));
    }
    // In this state, applying an entry only notes its keys.
    stateMachine.apply(entry, raw.term);
    this.#report(finding, effect);
    return store.unapplied.error;
  }

  #onDamage(error: Error): void {
    const { scrubber, fail } = this.#dependencies;
    if (!(error instanceof DatabaseDamagedError) || !this.isPossible) return fail(error);
    if (this.#damagedFiles.has(error.file)) return;
    this.#damagedFiles.add(error.file);
    this.damage ??= error;
    scrubber.remember(error.file);
    if (this.#dependencies.store.unapplied)
      return this.#logger.error("another file is damaged", { finding: error.finding });
    this.#report(error.finding, "requests that need a damaged block fail");
  }

  #report(finding: string, effect: string): void {
    this.#effect = effect;
    if (this.#hasOtherVoters()) {
      this.#logger.warn(`the database is damaged, and ${effect}`, { finding });
      this.reportRepair("looking for a member with a sound database", false);
    } else
      this.#logger.error("the database is damaged", { finding, hint: this.#describe(finding) });
    this.worsened.wake();
  }

  /** Updates the status, which depends on the membership, and returns its advice. */
  #describe(finding: string): string {
    const { repairStatus, clock, membership } = this.#dependencies;
    const status = repairStatus.onFound("database", finding, clock.wallNow());
    status.isBlocked = true;
    status.activity = `there is no peer to repair from, and ${this.#effect}; ${remedy}`;
    if (membership.list().length > 1) status.activity += learnerAdvice;
    return status.activity;
  }
}
