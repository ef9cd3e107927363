// Describes which keys a request may read or write, in the form that rates and quotas count.
//
// Limits are checked when a request arrives, but a transaction's comparisons are evaluated when it is applied, and other
// writes can change their outcome in between. Each rule therefore counts the branch that is the most expensive for that
// rule. No single branch is the worst for all rules: one may have more reads, and the other more writes under some prefix.

import { latin1 } from "../../../base/bytes.ts";
import type { DeleteRangeRequest, RequestOp, TxnRequest } from "../../../wire/generated/rpc.ts";

/** One key or range that a request reads or writes. Keys are latin1 strings. */
export interface KeyUse {
  readonly isWrite: boolean;
  readonly key: string;
  /** The range's end in etcd's notation: "" for a single key, "\0" for no upper bound. Every put has "", and no delete does. */
  readonly end: string;
}

/** The two branches of a transaction, of which exactly one runs. */
interface Branches {
  readonly success: KeyUses;
  readonly failure: KeyUses;
}

export type KeyUses = readonly (KeyUse | Branches)[];

/** Returns the largest number of uses that satisfy `counts`, over all combinations of branches that could run. */
export function worstCaseCount(uses: KeyUses, counts: (use: KeyUse) => boolean): number {
  let total = 0;
  for (const use of uses) {
    if ("success" in use) {
      total += Math.max(worstCaseCount(use.success, counts), worstCaseCount(use.failure, counts));
    } else if (counts(use)) {
      total++;
    }
  }
  return total;
}

/** Reports whether the key, or any key of the range, starts with the prefix. */
export function touches({ key, end }: KeyUse, prefix: string): boolean {
  if (prefix === "" || key.startsWith(prefix)) return true;
  if (end === "") return false;
  // The range [key, end) starts outside the prefix, so it must start before it and end after its first key.
  return key < prefix && (end === "\0" || end > prefix);
}

/** Covers nested transactions at every depth. The protobuf decoder has already bounded that depth. */
export function usesOfTxn({ success, failure }: TxnRequest): KeyUses {
  return [{ success: success.flatMap(usesOfOperation), failure: failure.flatMap(usesOfOperation) }];
}

export function usesOfDelete(request: DeleteRangeRequest): KeyUses {
  const key = latin1(request.key);
  return [{ isWrite: true, key, end: latin1(request.rangeEnd) || `${key}\0` }];
}

function usesOfOperation({ request }: RequestOp): KeyUses {
  switch (request?.$case) {
    case "requestPut":
      return [{ isWrite: true, key: latin1(request.value.key), end: "" }];
    case "requestDeleteRange":
      return usesOfDelete(request.value);
    case "requestRange":
      return [
        { isWrite: false, key: latin1(request.value.key), end: latin1(request.value.rangeEnd) },
      ];
    case "requestTxn":
      return usesOfTxn(request.value);
    case undefined:
      return [];
  }
}
