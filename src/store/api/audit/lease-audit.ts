// Adds the keys that a lease's end has deleted to the audit log. An expiry and a revocation are the
// same command in the Raft log, so only the leader that proposed an expiry can record it as one.

import { latin1Bytes } from "../../../base/bytes.ts";
import type { LeaseObserver, Lessor, RevokedLease } from "../../lease/lessor.ts";
import type { RecordWriter } from "./record-writer.ts";

/** A record is written within one turn of the event loop, and a lease can have millions of keys. */
const maxKeys = 10_000;
const maxKeyBytes = 1024 * 1024;

export class LeaseAudit implements LeaseObserver {
  readonly #writer: RecordWriter;
  readonly #lessor: Pick<Lessor, "appliedTerm">;
  /** The term in which this member has proposed each expiry. A lease leaves when it is revoked. */
  readonly #expiring = new Map<bigint, number>();
  #last: RevokedLease | undefined;

  constructor(writer: RecordWriter, lessor: Pick<Lessor, "appliedTerm">) {
    this.#lessor = lessor;
    this.#writer = writer;
  }

  onExpiring(id: bigint): void {
    this.#expiring.set(id, this.#lessor.appliedTerm());
  }

  onRevoked(lease: RevokedLease, revision: number): void {
    this.#last = lease;
    // An entry of a later term is another member's, because an expiry is never forwarded.
    const isOwn = this.#expiring.get(lease.id) === this.#lessor.appliedTerm();
    this.#expiring.delete(lease.id);
    if (!isOwn) return;
    this.#writer.beginCall("LeaseExpire", undefined, "ok", "", revision);
    this.describe(lease.id, true);
    this.#writer.end();
  }

  /** Adds a lease to the open record. A revocation is answered before the next one is applied. */
  describe(id: bigint, isRevoked: boolean): void {
    this.#writer.lease(id);
    if (!isRevoked || this.#last?.id !== id) return;
    let [count, bytes] = [0, 0];
    for (const key of this.#last.keys) {
      if (count === maxKeys || bytes > maxKeyBytes) break;
      this.#writer.key("delete", latin1Bytes(key), 0, key.length);
      count++;
      bytes += key.length;
    }
    this.#writer.omitKeys(this.#last.keyCount - count);
  }
}
