// Constructs and classifies messages. The core mutates a message only until it is returned in a
// Ready. All messages have the same fields in the same order, which keeps property access
// monomorphic.

import { localAppendThread, localApplyThread, type Message, MessageType } from "./message.ts";
import type { Entry } from "./types.ts";

export type MessageDraft = { -readonly [Field in keyof Message]: Message[Field] };

export const noEntries: readonly Entry[] = [];
export const noBytes = new Uint8Array(0);
const noResponses: readonly Message[] = [];

/** Creates an empty message. `RaftCore.send` fills in the default `from` and `term`. */
export function makeMessage(type: MessageType, to: bigint, from = 0n, term = 0): MessageDraft {
  return {
    type,
    to,
    from,
    term,
    logTerm: 0,
    index: 0,
    entries: noEntries,
    commit: 0,
    vote: 0n,
    snapshot: undefined,
    reject: false,
    rejectHint: 0,
    context: noBytes,
    responses: noResponses,
  };
}

/** Message types that are local to a member and are rejected from the network. */
const localTypes: ReadonlySet<MessageType> = new Set([
  MessageType.hup,
  MessageType.beat,
  MessageType.unreachable,
  MessageType.snapStatus,
  MessageType.checkQuorum,
  MessageType.storageAppend,
  MessageType.storageAppendResp,
  MessageType.storageApply,
  MessageType.storageApplyResp,
]);

/** Response types, which are accepted only from members of the configuration. */
const responseTypes: ReadonlySet<MessageType> = new Set([
  MessageType.appResp,
  MessageType.voteResp,
  MessageType.heartbeatResp,
  MessageType.unreachable,
  MessageType.readIndexResp,
  MessageType.preVoteResp,
  MessageType.storageAppendResp,
  MessageType.storageApplyResp,
]);

export function isLocalMessage(type: MessageType): boolean {
  return localTypes.has(type);
}

export function isResponse(type: MessageType): boolean {
  return responseTypes.has(type);
}

export function isLocalThread(id: bigint): boolean {
  return id === localAppendThread || id === localApplyThread;
}

/**
 * Returns whether a message must wait until all earlier state is durable. Append and vote responses
 * make promises about that state. A vote request does too: if the candidate's term and log were
 * lost in a crash, it could campaign for the same term with a shorter log and count the votes that
 * were granted to its first request.
 */
export function waitsForDisk(type: MessageType): boolean {
  return (
    type === MessageType.appResp ||
    type === MessageType.vote ||
    type === MessageType.voteResp ||
    type === MessageType.preVoteResp
  );
}
