// The rows of table `leaseKeys`: one for every key on a lease. A row is named lease id + key and holds nothing; a
// key that is too long for a name is held by its row instead, under a number.
// Invariant: a name of full length belongs to a long key, any shorter one is id + key.

import { readUint64, writeUint64 } from "../../base/bytes.ts";
import { decodeLeaseKey, encodeLeaseKey } from "./lease.ts";
import { LeaseKeySet } from "./lease-key-set.ts";

/** The longest name that a table takes. */
const maxNameBytes = 1978;
const idBytes = 8;

export interface LeaseKeyRow {
  readonly name: Buffer;
  readonly value: Buffer;
}

const empty = Buffer.alloc(0);

export class LeaseKeyRows {
  /** An entry for each row that holds a long key: the result of `prefixOf`, followed by the row's number. */
  readonly #numbers = new LeaseKeySet();
  #nextNumber = 0;

  /** The row of a key (latin1) that comes to a lease; a key comes to the same lease once at a time. */
  add(id: bigint, key: string): LeaseKeyRow {
    if (key.length < maxNameBytes - idBytes) {
      return { name: encodeLeaseKey(id, key), value: empty };
    }
    const number = this.#nextNumber++;
    this.#numbers.add(id, prefixOf(key) + number);
    return { name: longName(id, number), value: Buffer.from(key, "latin1") };
  }

  /** The name of the row of a key that leaves its lease. */
  remove(id: bigint, key: string): Buffer {
    if (key.length < maxNameBytes - idBytes) return encodeLeaseKey(id, key);
    const prefix = prefixOf(key);
    const entry = this.#numbers.firstFrom(id, prefix);
    this.#numbers.delete(id, entry);
    return longName(id, Number(entry.slice(prefix.length)));
  }

  /** Reads a row of the database; `load` gets what a row of this name holds. */
  read(
    name: Buffer,
    load: (name: Buffer) => Buffer | undefined,
  ): { readonly id: bigint; readonly key: string } {
    if (name.length < maxNameBytes) return decodeLeaseKey(name);
    const ownName = Buffer.from(name);
    const id = ownName.readBigInt64BE(0);
    const value = load(ownName) as Buffer;
    const key = value.latin1Slice(0, value.length);
    const number = readUint64(ownName, maxNameBytes - 8);
    this.#numbers.add(id, prefixOf(key) + number);
    this.#nextNumber = Math.max(this.#nextNumber, number + 1);
    return { id, key };
  }

  clear(): void {
    this.#numbers.clear();
    this.#nextNumber = 0;
  }
}

function longName(id: bigint, number: number): Buffer {
  const name = Buffer.alloc(maxNameBytes);
  name.writeBigInt64BE(BigInt.asIntN(64, id));
  writeUint64(name, maxNameBytes - 8, number);
  return name;
}

/** The length in front makes sure that only the entry of this key begins with the result. */
function prefixOf(key: string): string {
  return `${key.length}/${key}`;
}
