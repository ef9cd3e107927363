// Applies the rest of the log to a draft. An entry whose outcome depends on anything unknown is not
// applied, and everything that it may have written becomes unknown. Later writes without conditions
// still set their values, but it is no longer known which revisions they had.

import { assert } from "../../base/assert.ts";
import { asBuffer, latin1, latin1Bytes } from "../../base/bytes.ts";
import { AuthKey, maxNameBytes } from "../../store/auth/auth-rows.ts";
import { CommandField } from "../../store/member/apply/command-field.ts";
import { needsValue } from "../../store/member/apply/compare.ts";
import { Store } from "../../store/mvcc/store.ts";
import { spanOf } from "../../store/mvcc/tables/key-span.ts";
import type { Entry } from "../../store/raft/types.ts";
import { KeyValueView } from "../../wire/key-value.ts";
import { Replayer } from "../backup/replayer.ts";
import { leaseName } from "./combine-sources.ts";
import { type Draft, lostKey, lostValue } from "./draft.ts";
import { changesAdmission, type Footprint, footprintOf } from "./footprint.ts";
import type { PooledLog } from "./pooled-log.ts";
import type { Source } from "./source.ts";
import { endless, only, type Span } from "./spans.ts";

interface Keys {
  readonly key: Uint8Array;
  readonly rangeEnd?: Uint8Array;
}

/** The revisions to skip if nothing bounds the lost writes. A week at 1,500 writes a second has fewer. */
const unboundedLag = 1_000_000_000;

export class DraftReplay {
  readonly store: Store;
  readonly #draft: Draft;
  readonly #base: Source;
  readonly #replayer: Replayer;
  readonly #view = new KeyValueView();
  /** Set once the state that entries met is unknown, because others are lost or already applied. */
  #isAdrift = false;
  #isAuthKnown: boolean;

  constructor(draft: Draft, base: Source) {
    this.#draft = draft;
    this.#base = base;
    this.store = Store.open({}, { backend: draft.backend });
    this.#replayer = new Replayer(this.store);
    this.#isAuthKnown = draft.lost.auth.list.length === 0;
  }

  async run(log: PooledLog): Promise<void> {
    const { lostEntries } = this.#draft;
    const start = log.fits(this.#base) ? (this.#base.index as number) : this.#guessStart(log);
    for (let index = start + 1; index <= log.lastIndex; index++) {
      const entry = log.at(index);
      assert(!entry || entry.index === index, "the log returns the entry that was asked for");
      if (entry) this.#apply(entry);
      else {
        const first = index;
        index = Math.max(index, log.firstIndex - 1);
        while (index < log.lastIndex && !log.at(index + 1)) index++;
        lostEntries.push({ first, last: index });
        this.#isAdrift = true;
        this.#loseCount(index + 1 - first);
      }
      if (this.#replayer.needsFlush) await this.store.flush(index);
    }
    const last = Math.max(start, log.lastIndex);
    if (log.isEndLost || start > log.lastIndex) this.loseEntriesAfter(last);
    await this.store.flush(Math.max(last, this.store.consistentIndex));
  }

  loseEntriesAfter(index: number): void {
    this.#draft.lostEntries.push({ first: index + 1 });
    this.#loseCount(unboundedLag);
  }

  /** Returns an index that the base has reached. It may have applied later entries too. */
  #guessStart(log: PooledLog): number {
    const { minIndex = 0 } = this.#base.options;
    this.#isAdrift = true;
    this.#loseCount(unboundedLag);
    for (let index = Math.max(minIndex + 1, log.firstIndex); index <= log.lastIndex; index++) {
      const print = footprintOf(log.at(index));
      if (print?.authRow) this.#isAuthKnown = false;
      else if (changesAdmission(print)) this.#draft.areAlarmsKnown = false;
    }
    return minIndex;
  }

  #apply(entry: Entry): void {
    const print = footprintOf(entry);
    if (!print) return void this.#replayer.apply(entry);
    const { field, puts, deletes, leases, authRow } = print;
    const writes = [...puts, ...deletes];
    if (authRow && !this.#isAuthWhole()) return this.loseAuthRow(authRow);
    if (writes.length + leases.length === 0) return void this.#replayer.apply(entry);
    if (!this.#isDecided(print)) return this.#loseWrites(entry, print);
    // Whether an unknown key existed decides a put's version, and whether a delete took a revision.
    const isRevoke = field === CommandField.leaseRevoke;
    if (this.#hasLostKeys && (isRevoke || writes.some((keys) => !this.#knows(keys))))
      this.#loseCount(1);
    if (this.#replayer.apply(entry) && this.#isAdrift) this.#loseWrites(entry, print);
  }

  get #hasLostKeys(): boolean {
    return this.#draft.hasLostKey || this.#draft.lost.current.list.length > 0;
  }

  #isAuthWhole(): boolean {
    const { authUsers, authRoles } = this.#draft.lost;
    return (
      this.#isAuthKnown && !this.#isAdrift && authUsers.list.length + authRoles.list.length === 0
    );
  }

  /** Returns whether the entry takes the same course in the draft as it did originally. */
  #isDecided(print: Footprint): boolean {
    const { lost, guessedLeases, areAlarmsKnown, exactRevision } = this.#draft;
    const { compares, puts, leases, readsPast } = print;
    const knowsLease = (id: bigint) =>
      !this.#isAdrift &&
      !guessedLeases.has(id) &&
      (this.#replayer.lessor.has(id) || !lost.lease.has(leaseName(id)));
    return (
      areAlarmsKnown &&
      this.#knowsPermissions(print) &&
      !(readsPast && (Number.isFinite(exactRevision) || !this.#base.isCompactionKnown)) &&
      leases.every(knowsLease) &&
      compares.every((compare) =>
        this.#knows(compare, needsValue(compare) ? "value" : "numbers"),
      ) &&
      puts.every((put) => !(put.ignoreValue || put.ignoreLease) || this.#knows(put))
    );
  }

  #knowsPermissions({ field, principal, leases }: Footprint): boolean {
    const { auth } = this.#replayer;
    if (field === CommandField.leaseGrant) return true;
    if (!this.#isAuthKnown) return false;
    if (auth.checkAdmin(principal) === undefined) return true;
    // The use of a lease needs the permission to write all its keys.
    if (leases.length > 0 && this.#hasLostKeys) return false;
    return (
      this.#isAuthWhole() ||
      auth.user(principal.user)?.roles.every((role) => auth.role(role)) === true
    );
  }

  /** Returns whether it is known which of the keys exist, and also the given part of each. */
  #knows(keys: Keys, part?: "value" | "numbers"): boolean {
    const { lost, exactRevision } = this.#draft;
    let isKnown = !this.#isAdrift;
    let isPresent = false;
    this.#visit(keys, (_, value, revision) => {
      isPresent = true;
      if (value.equals(lostKey) || (part === "value" && value.equals(lostValue))) isKnown = false;
      if (part === "numbers" && revision > exactRevision) isKnown = false;
    });
    return (
      isKnown && ((isPresent && !keys.rangeEnd?.length) || !lost.current.overlaps(boundsOf(keys)))
    );
  }

  #visit(
    { key, rangeEnd }: Keys,
    visit: (key: string, value: Buffer, revision: number) => void,
  ): void {
    const range = { key: asBuffer(key), ...(rangeEnd?.length && { rangeEnd: asBuffer(rangeEnd) }) };
    this.store.visitRange(range, (source, start, end) => {
      const { keyStart, keyEnd, valueStart, valueEnd, modRevision } = this.#view.read(
        source,
        start,
        end,
      );
      const bytes = asBuffer(source);
      visit(bytes.latin1Slice(keyStart, keyEnd), bytes.subarray(valueStart, valueEnd), modRevision);
    });
  }

  #loseWrites(entry: Entry, { field, puts, deletes, leases: [lease = 0n] }: Footprint): void {
    const { lessor } = this.#replayer;
    if (field === CommandField.leaseGrant || field === CommandField.leaseRevoke)
      this.#draft.guessedLeases.add(lease);
    if (field === CommandField.leaseGrant) return void this.#replayer.apply(entry);
    const keys = new Set(
      field === CommandField.leaseRevoke && lessor.has(lease) ? lessor.keysOf(lease) : [],
    );
    for (const { key } of puts) keys.add(latin1(key));
    for (const range of deletes) this.#visit(range, (key) => keys.add(key));
    this.#loseCount(1);
    this.#draft.hasLostKey ||= keys.size > 0;
    const txn = this.store.begin();
    for (const key of keys) txn.put(latin1Bytes(key), lostKey, 0n, false);
    txn.end();
  }

  /** Removes a user, a role or the setting, so that no revoked access comes back. */
  loseAuthRow([table, name]: NonNullable<Footprint["authRow"]>): void {
    if (name === "" || name.length > maxNameBytes) return;
    this.#isAuthKnown = false;
    for (const [from, key] of [
      [table, name],
      ["auth", latin1(AuthKey.revision)],
    ] as const) {
      this.#draft.lost[from].add(only(key));
      this.store.stage(from, latin1Bytes(key), undefined);
    }
  }

  /** Records that up to `revisions` revisions may have been used at this point. */
  #loseCount(revisions: number): void {
    assert(revisions > 0, "a loss may have used at least one revision");
    this.#draft.exactRevision = Math.min(this.#draft.exactRevision, this.store.currentRevision);
    this.#draft.maxRevisionLag += revisions;
  }
}

function boundsOf({ key, rangeEnd }: Keys): Span {
  if (!rangeEnd?.length) return only(latin1(key));
  const { start, end = endless } = spanOf(asBuffer(key), asBuffer(rangeEnd));
  return [start, end];
}
