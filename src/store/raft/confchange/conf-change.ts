// Decodes raftpb's ConfChange and ConfChangeV2 into one representation, which also states whether
// the change is applied directly or enters or leaves a joint configuration.

import { unreachable } from "../../../base/assert.ts";
import {
  ConfChangeTransition,
  ConfChangeType,
  ConfChange as WireConfChange,
  ConfChangeV2 as WireConfChangeV2,
} from "../../../wire/generated/raft.ts";
import { EntryType, type Proposal } from "../types.ts";

/** A change to a single member. An `update` does not affect the Raft configuration. */
export interface MemberChange {
  readonly kind: "addVoter" | "addLearner" | "remove" | "update";
  /**
   * The member's id. A change with id 0n is skipped, which is how etcd cancels a change that it has
   * rejected.
   */
  readonly id: bigint;
}

/**
 * The way in which a change is applied:
 *
 * - `simple` changes at most one voter directly.
 * - `enterJoint` makes any change through a joint configuration. With `autoLeave`, the leader then
 *   proposes to leave it.
 * - `leaveJoint` leaves the joint configuration.
 */
export type ChangeProcedure =
  | { readonly name: "simple" }
  | { readonly name: "enterJoint"; readonly autoLeave: boolean }
  | { readonly name: "leaveJoint" };

export interface MembershipChange {
  readonly procedure: ChangeProcedure;
  readonly changes: readonly MemberChange[];
  /** Opaque data for the state machine. */
  readonly context: Uint8Array;
}

const noBytes = new Uint8Array(0);

/**
 * The proposal that leaves a joint configuration. It is an empty ConfChangeV2, which encodes to
 * zero bytes.
 */
export const leaveJointProposal: Proposal = { type: EntryType.confChangeV2, data: noBytes };

/**
 * Decodes the data of a log entry of the given type. Throws if it is not a valid configuration
 * change.
 */
export function decodeMembershipChange(type: number, data: Uint8Array): MembershipChange {
  return type === EntryType.confChange
    ? membershipChangeOfV1(WireConfChange.decode(data))
    : membershipChangeOfV2(WireConfChangeV2.decode(data));
}

export function membershipChangeOfV1(change: WireConfChange): MembershipChange {
  return {
    procedure: { name: "simple" },
    changes: [memberChange(change.type ?? 0, change.nodeId ?? 0n)],
    context: change.context ?? noBytes,
  };
}

export function membershipChangeOfV2(change: WireConfChangeV2): MembershipChange {
  return {
    procedure: procedureOf(change.transition ?? 0, change.changes.length),
    changes: change.changes.map((one) => memberChange(one.type ?? 0, one.nodeId ?? 0n)),
    context: change.context ?? noBytes,
  };
}

/**
 * Chooses the procedure for a ConfChangeV2. Several changes always use joint consensus. Whether a
 * simple change would be enough depends on the configuration at apply time, which the proposer
 * cannot know.
 */
function procedureOf(transition: ConfChangeTransition, changeCount: number): ChangeProcedure {
  switch (transition) {
    case ConfChangeTransition.ConfChangeTransitionAuto:
      if (changeCount === 0) return { name: "leaveJoint" };
      return changeCount === 1 ? { name: "simple" } : { name: "enterJoint", autoLeave: true };
    case ConfChangeTransition.ConfChangeTransitionJointImplicit:
      return { name: "enterJoint", autoLeave: true };
    case ConfChangeTransition.ConfChangeTransitionJointExplicit:
      return { name: "enterJoint", autoLeave: false };
    case ConfChangeTransition.UNRECOGNIZED:
      throw new RangeError("the configuration change has an unknown transition");
    default:
      return unreachable(transition);
  }
}

function memberChange(type: ConfChangeType, id: bigint): MemberChange {
  switch (type) {
    case ConfChangeType.ConfChangeAddNode:
      return { kind: "addVoter", id };
    case ConfChangeType.ConfChangeAddLearnerNode:
      return { kind: "addLearner", id };
    case ConfChangeType.ConfChangeRemoveNode:
      return { kind: "remove", id };
    case ConfChangeType.ConfChangeUpdateNode:
      return { kind: "update", id };
    case ConfChangeType.UNRECOGNIZED:
      throw new RangeError("the configuration change has an unknown type");
    default:
      return unreachable(type);
  }
}
