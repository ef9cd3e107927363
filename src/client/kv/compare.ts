// Builds the conditions of a transaction.

import {
  Compare_CompareResult as CompareResult,
  Compare_CompareTarget as CompareTarget,
  type DeepPartial,
  type Compare as WireCompare,
} from "../../wire/generated/rpc.ts";
import { type Bytes, toBytes } from "../bytes.ts";
import { lookUpChoice } from "../call-options.ts";
import { type KeySelector, toWireRange } from "./key-range.ts";
import type { Keyspace } from "./keyspace.ts";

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
  value(selector: KeySelector, relation: Relation, value: Bytes): Comparison {
    return comparison(selector, relation, { $case: "value", value: toBytes(value) });
  },
  version(selector: KeySelector, relation: Relation, version: number): Comparison {
    return comparison(selector, relation, { $case: "version", value: BigInt(version) });
  },
  createRevision(selector: KeySelector, relation: Relation, revision: number): Comparison {
    return comparison(selector, relation, { $case: "createRevision", value: BigInt(revision) });
  },
  modRevision(selector: KeySelector, relation: Relation, revision: number): Comparison {
    return comparison(selector, relation, { $case: "modRevision", value: BigInt(revision) });
  },
  lease(selector: KeySelector, relation: Relation, lease: bigint): Comparison {
    return comparison(selector, relation, { $case: "lease", value: lease });
  },
  exists(key: Bytes): Comparison {
    return compare.createRevision(key, ">", 0);
  },
  missing(key: Bytes): Comparison {
    return compare.createRevision(key, "=", 0);
  },
} as const;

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
