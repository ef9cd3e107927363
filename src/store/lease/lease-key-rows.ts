// Encodes the `leaseKeys` table, which has one row for each key that is attached to a lease. A
// row's name is normally the lease id followed by the key, and its value is empty. If the key is
// too long for that, the name holds the lease id and a sequence number, and the value holds the
// key.
//
// Invariant: exactly the rows of long keys have a name of `maxNameBytes` bytes.

import { readUint64, writeUint64 } from "../../base/bytes.ts";
import { decodeLeaseKey, encodeLeaseKey } from "./lease.ts";
import { LeaseKeySet } from "./lease-key-set.ts";

/** The backend's maximum key size. */
const maxNameBytes = 1978;
const idBytes = 8;

export interface LeaseKeyRow {
  readonly name: Buffer;
  readonly value: Buffer;
}

const empty = Buffer.alloc(0);

export class LeaseKeyRows {
  /**
   * One entry for each row that holds a long key. An entry is `prefixOf(key)` followed by the row's
   * number.
   */
  readonly #numbers = new LeaseKeySet();
  #nextNumber = 0;

  /**
   * Returns the row for a key (latin1) that is being attached. The key must not be attached to the
   * lease already.
   */
  add(id: bigint, key: string): LeaseKeyRow {
    if (key.length < maxNameBytes - idBytes) {
      return { name: encodeLeaseKey(id, key), value: empty };
    }
    const number = this.#nextNumber++;
    this.#numbers.add(id, prefixOf(key) + number);
    return { name: longName(id, number), value: Buffer.from(key, "latin1") };
  }

  /** Returns the name of the row to delete for a key that is being detached. */
  remove(id: bigint, key: string): Buffer {
    if (key.length < maxNameBytes - idBytes) return encodeLeaseKey(id, key);
    const prefix = prefixOf(key);
    const entry = this.#numbers.firstFrom(id, prefix);
    this.#numbers.delete(id, entry);
    return longName(id, Number(entry.slice(prefix.length)));
  }

  /** Decodes a stored row. For a long key, it calls `load` to fetch the row's value. */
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

/** Prefixes a key with its length, so that no other key's entry starts with the result. */
function prefixOf(key: string): string {
  return `${key.length}/${key}`;
}
