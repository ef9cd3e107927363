// A fast path that accepts common transactions without decoding them. It never rejects a request.
// When it cannot prove a transaction valid, txn-check.ts applies the rules and produces the errors.

import { updateCrc32c } from "../../../base/encoding/crc32c.ts";
import {
  type FlatList,
  type FlatOperation,
  FlatTxnView,
  maxFlatOperations,
} from "../../../wire/flat-txn.ts";

export class FlatTxnCheck {
  readonly #maxOperations: number;
  readonly #request = new FlatTxnView();
  readonly #hashes = new Int32Array(maxFlatOperations);

  constructor(maxOperations: number) {
    this.#maxOperations = maxOperations;
  }

  /**
   * Returns true if the encoded TxnRequest is certainly valid and at least one of its branches
   * writes.
   */
  isValidWrite(source: Uint8Array, start: number, end: number): boolean {
    if (!this.#request.read(source, start, end)) return false;
    const { compares, success, failure } = this.#request;
    if (Math.max(compares.length, success.length, failure.length) > this.#maxOperations)
      return false;
    const onSuccess = this.#distinctWrites(success, source);
    const onFailure = this.#distinctWrites(failure, source);
    return onSuccess >= 0 && onFailure >= 0 && onSuccess + onFailure > 0;
  }

  /**
   * Returns the number of keys that the branch writes, or -1 if two of them have the same hash and
   * so may be equal.
   */
  #distinctWrites(operations: FlatList<FlatOperation>, source: Uint8Array): number {
    const hashes = this.#hashes;
    let count = 0;
    for (let i = 0; i < operations.length; i++) {
      const { kind, keyStart, keyEnd } = operations.at(i);
      if (kind === "get") continue;
      const hash = updateCrc32c(0, source, keyStart, keyEnd) | 0;
      for (let other = 0; other < count; other++) if (hashes[other] === hash) return -1;
      hashes[count++] = hash;
    }
    return count;
  }
}
