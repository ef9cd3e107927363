// Encodes the Raft configuration (raftpb.ConfState) as a row of the meta table. The Raft core is
// initialized from this row.

import { ConfState as WireConfState } from "../../../wire/generated/raft.ts";
import type { Member } from "../../../wire/generated/rpc.ts";
import { sortedIds } from "../../raft/confchange/changer.ts";
import { type ConfState, emptyConfState } from "../../raft/message.ts";

export function encodeConfState(state: ConfState): Uint8Array {
  return WireConfState.encode({
    voters: [...state.voters],
    learners: [...state.learners],
    votersOutgoing: [...state.votersOutgoing],
    learnersNext: [...state.learnersNext],
    autoLeave: state.autoLeave,
  }).finish();
}

/** Decodes the row and sorts its id lists. A missing row gives the empty configuration. */
export function decodeConfState(bytes: Uint8Array | undefined): ConfState {
  if (!bytes) return emptyConfState;
  const wire = WireConfState.decode(bytes);
  return {
    voters: sortedIds(wire.voters),
    learners: sortedIds(wire.learners),
    votersOutgoing: sortedIds(wire.votersOutgoing),
    learnersNext: sortedIds(wire.learnersNext),
    autoLeave: wire.autoLeave ?? false,
  };
}

/**
 * Returns the configuration in `row`, or derives it from `members` if the row has no voters.
 * Databases from etcd 3.4 and from early single-member Portal have no such row.
 */
export function storedConfState(
  row: Uint8Array | undefined,
  members: readonly Member[],
): ConfState {
  const stored = decodeConfState(row);
  return stored.voters.length > 0 ? stored : confStateOf(members);
}

/** Returns the non-joint configuration that consists of `members`. */
export function confStateOf(members: readonly Member[]): ConfState {
  const idsOf = (isLearner: boolean) =>
    sortedIds(members.filter((one) => one.isLearner === isLearner).map((one) => one.ID));
  return { ...emptyConfState, voters: idsOf(false), learners: idsOf(true) };
}
