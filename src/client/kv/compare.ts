// Builds the conditions of a transaction.

import {
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  type DeepPartial,
  type Compare as WireCompare,
} from "../../wire/generated/rpc.ts";
import { type Bytes, toBytes } from "../bytes.ts";
import { lookUpChoice } from "../call-options.ts";
import { isFractional } from "./compat/fractional-revisions.ts";
import { type KeySelector, toWireRange } from "./key-range.ts";
import type { Keyspace } from "./keyspace.ts";

/** The operator of a condition. The stored property is on its left side. */
export type Relation = "=" | "!=" | ">" | "<";

/**
 * A transaction condition, created with `compare`. A condition on a range must hold for every key
 * in the range.
 */
export interface Comparison {
  /** @deprecated This method is internal. `Txn.commit` calls it. */
  toWire(keyspace: Keyspace): DeepPartial<WireCompare>;
}

type TargetUnion = NonNullable<WireCompare["targetUnion"]>;

const compareResults: Readonly<Record<Relation, CompareResult>> = {
  "=": CompareResult.EQUAL,
  "!=": CompareResult.NOT_EQUAL,
  ">": CompareResult.GREATER,
  "<": CompareResult.LESS,
};

const compareTargets: Readonly<Record<TargetUnion["$case"], CompareTarget>> = {
  version: CompareTarget.VERSION,
  createRevision: CompareTarget.CREATE,
  modRevision: CompareTarget.MOD,
  value: CompareTarget.VALUE,
  lease: CompareTarget.LEASE,
};

/** Builds the conditions of a transaction. */
export const compare = {
  /** Compares the stored value byte by byte. The condition is false if the key does not exist. */
  value(selector: KeySelector, relation: Relation, value: Bytes): Comparison {
    return comparison(selector, relation, { $case: "value", value: toBytes(value) });
  },
  /** Compares the number of writes since the key was created, which is 0 for a missing key. */
  version(selector: KeySelector, relation: Relation, version: number): Comparison {
    return numeric(selector, relation, "version", version);
  },
  /** Compares the revision that created the key, which is 0 for a missing key. */
  createRevision(selector: KeySelector, relation: Relation, revision: number): Comparison {
    return numeric(selector, relation, "createRevision", revision);
  },
  /** Compares the revision of the key's last write, which is 0 for a missing key. */
  modRevision(selector: KeySelector, relation: Relation, revision: number): Comparison {
    return numeric(selector, relation, "modRevision", revision);
  },
  /** Compares the ID of the key's lease, which is 0n if it has none. */
  lease(selector: KeySelector, relation: Relation, lease: bigint): Comparison {
    return comparison(selector, relation, { $case: "lease", value: lease });
  },
  /** Holds if the key exists, whatever its value. */
  exists(key: Bytes): Comparison {
    return compare.createRevision(key, ">", 0);
  },
  /** Holds if the key does not exist. */
  missing(key: Bytes): Comparison {
    return compare.createRevision(key, "=", 0);
  },
} as const;

type Counter = "version" | "createRevision" | "modRevision";

/** A fractional revision equals nothing. It is otherwise rounded down, so that `< revision + 1` fails too. */
function numeric(selector: KeySelector, relation: Relation, $case: Counter, given: number) {
  const whole = relation === "<" || relation === ">" ? Math.floor(Number(given)) : -1;
  return comparison(selector, relation, {
    $case,
    value: BigInt(isFractional(given) ? whole : given),
  });
}

function comparison(
  selector: KeySelector,
  relation: Relation,
  targetUnion: TargetUnion,
): Comparison {
  const range = toWireRange(selector);
  const result = lookUpChoice(compareResults, relation);
  return {
    toWire(keyspace) {
      // If a literal starts with a spread and then adds fields, Node 20 creates a hidden class for
      // each object. Those take microseconds, and only a full garbage collection frees them.
      const { key, rangeEnd } = keyspace.range(range);
      return { key, rangeEnd, result, target: compareTargets[targetUnion.$case], targetUnion };
    },
  };
}
