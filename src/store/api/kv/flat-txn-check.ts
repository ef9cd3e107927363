// Lets the usual transaction into the log without decoding it. It only ever says yes or "not sure": the rules, their
// order and their errors are those of txn-check.ts.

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

  /** True when the encoded TxnRequest breaks no rule, and one of its branches writes. */
  isSoundWrite(source: Uint8Array, start: number, end: number): boolean {
    if (!this.#request.read(source, start, end)) return false;
    const { compares, success, failure } = this.#request;
    if (Math.max(compares.length, success.length, failure.length) > this.#maxOperations)
      return false;
    const onSuccess = this.#distinctWrites(success, source);
    const onFailure = this.#distinctWrites(failure, source);
    return onSuccess >= 0 && onFailure >= 0 && onSuccess + onFailure > 0;
  }

  /** How many keys the branch writes; -1 when two of them may be the same. */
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
