// Transfers leadership to another member before this one stops. The cluster then does not have to
// wait for an election timeout.

import type { Clock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import type { PeerHealth, Transport, TransportHandler } from "../../peer/types.ts";
import { makeMessage } from "../../raft/make-message.ts";
import { type Message, MessageType } from "../../raft/message.ts";
import type { RawNode } from "../../raft/raw-node.ts";

export interface TransferLeadershipDependencies {
  readonly clock: Clock;
  readonly raw: RawNode;
  readonly transport: Transport;
}

const pollIntervalMs = 5;
/**
 * Extra wait for proposals that are in flight to this member, or from this member to the new
 * leader.
 */
const lingerMs = 50;
/** Appends travel on another stream than MsgTimeoutNow, and should arrive before it. */
const appendsInFlightMs = 20;
/** A failed member cannot vote, so it must not wait long for an election that may need its vote. */
const maxAbdicationMs = 250;

/**
 * Transfers leadership to the connected voter with the longest log. Resolves when another member
 * leads, when the core gives the transfer up, or when the election has taken an election timeout.
 * Resolves immediately on a follower, or if no other voter is connected.
 */
export async function transferLeadership(
  { electionTimeoutMs }: { readonly electionTimeoutMs: number },
  { clock, raw, transport }: TransferLeadershipDependencies,
  transferTo: (id: bigint) => void,
): Promise<void> {
  const best = successorOf(raw, transport.health());
  if (best === undefined) return;
  transferTo(best);
  await waitWhile(clock, () => raw.leadTransferee !== 0n, 2 * electionTimeoutMs);
  // The successor may need this member's vote, and other members may still forward proposals here.
  await waitWhile(clock, () => raw.leader === 0n, electionTimeoutMs);
  await delay(clock, lingerMs);
}

/**
 * Hands over from a leader whose loop has stopped, without using its core again. Proposals that
 * followers forward in the meantime are passed on to the new leader. `bridge.divert` receives
 * the incoming messages instead of the loop while it is set.
 */
export async function abdicate(
  { clock, raw, transport }: TransferLeadershipDependencies,
  bridge: { divert: TransportHandler["onMessages"] | undefined },
): Promise<void> {
  const best = successorOf(raw, transport.health());
  if (best === undefined) return;
  const proposals: Message[] = [];
  let leader = 0n;
  bridge.divert = (messages) => {
    for (const message of messages) {
      const { type, term, from } = message;
      const isFromLeader = type === MessageType.app || type === MessageType.heartbeat;
      if (isFromLeader && term > raw.term) leader = from;
      else if (type === MessageType.prop) proposals.push(message);
    }
    if (leader !== 0n) transport.send(proposals.splice(0).map((one) => ({ ...one, to: leader })));
  };
  await delay(clock, appendsInFlightMs);
  transport.send([makeMessage(MessageType.timeoutNow, best, raw.id, raw.term)]);
  await waitWhile(clock, () => leader === 0n, maxAbdicationMs);
  await delay(clock, lingerMs);
  bridge.divert = undefined;
}

async function waitWhile(clock: Clock, isPending: () => boolean, maxMs: number): Promise<void> {
  const endMs = clock.now() + maxMs;
  while (isPending() && clock.now() < endMs) await delay(clock, pollIntervalMs);
}

function successorOf(
  raw: Pick<RawNode, "status">,
  peers: readonly PeerHealth[],
): bigint | undefined {
  const isActive = (id: bigint) =>
    peers.some((one) => one.id === id && one.activeSinceMs !== undefined);
  const voters = raw.status().progress.filter((one) => !one.isLearner && isActive(one.id));
  return voters.sort((a, b) => b.match - a.match)[0]?.id;
}
