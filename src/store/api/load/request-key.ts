// Finds the key for which a request is counted, without decoding the request. A transaction counts
// for the key of its first operation. The result serves only statistics, so a malformed request gets
// whichever key was found before the error.

import { emptyBytes } from "../../../base/bytes.ts";
import { FieldReader, WireType } from "../../../base/encoding/varint.ts";

const keyTag = 0x0a;
const rangeEndTag = 0x12;
const compareField = 1;
const OperationField = { range: 1, put: 2, txn: 4 } as const;
/** This covers a transaction within the default of --max-txn-ops. */
const maxFields = 3 * 128;

/** One view is reused for every request. */
export class RequestKeyView {
  start = 0;
  /** The last byte of a single key is left out, so that no prefix is ever a whole key. -1 without a key. */
  end = -1;
  isRange = false;
  isWrite = false;
  readonly #txn = new FieldReader(emptyBytes);
  readonly #inner = new FieldReader(emptyBytes);

  read(kind: "range" | "put" | "delete" | "txn", source: Buffer, start: number, end: number): void {
    this.start = 0;
    this.end = -1;
    this.isRange = false;
    this.isWrite = kind === "put" || kind === "delete";
    try {
      if (kind === "txn") this.#readTxn(source, start, end);
      else this.#readKey(source, start, end, kind !== "put");
    } catch {
      // The handler reports the malformed request.
    }
  }

  #readTxn(source: Buffer, start: number, end: number): void {
    const txn = this.#txn.reset(source, start, end);
    for (let fields = 0; fields < maxFields && !this.isWrite && txn.next(); fields++) {
      if (txn.field === compareField || txn.wireType !== WireType.bytes) continue;
      const operation = this.#inner.reset(source, txn.valueStart, txn.valueEnd);
      if (!operation.next() || operation.wireType !== WireType.bytes) continue;
      const { field, valueStart, valueEnd } = operation;
      if (field === OperationField.txn) {
        txn.reset(source, valueStart, valueEnd);
        continue;
      }
      this.isWrite = field !== OperationField.range;
      if (this.start === 0)
        this.#readKey(source, valueStart, valueEnd, field !== OperationField.put);
    }
  }

  #readKey(source: Buffer, start: number, end: number, hasRangeEnd: boolean): void {
    const length = source[start + 1] as number;
    let keyEnd = start + 2 + length;
    if (source[start] === keyTag && length < 0x80 && keyEnd <= end) {
      this.start = start + 2;
      this.isRange = keyEnd < end && source[keyEnd] === rangeEndTag && source[keyEnd + 1] !== 0;
    } else {
      keyEnd = 0;
      const reader = this.#inner.reset(source, start, end);
      for (let fields = 0; fields < maxFields && reader.next(); fields++) {
        if (reader.wireType !== WireType.bytes) continue;
        if (reader.field === 2) this.isRange = reader.valueEnd > reader.valueStart;
        if (reader.field === 1) [this.start, keyEnd] = [reader.valueStart, reader.valueEnd];
      }
    }
    this.isRange &&= hasRangeEnd;
    this.end = this.isRange ? keyEnd : keyEnd - 1;
  }
}
