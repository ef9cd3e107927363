// Builds the messages that ask local storage to persist or apply entries, and the responses that
// report completion. unstable-log.ts explains how stale responses are detected.

import { type MessageDraft, makeMessage } from "./make-message.ts";
import type { Snapshot } from "./message.ts";
import { localAppendThread, localApplyThread, type Message, MessageType } from "./message.ts";
import type { RaftCore } from "./raft-core.ts";
import type { Ready } from "./ready.ts";
import type { Entry } from "./types.ts";

/** The state that a Ready asks the caller to persist. */
export type Unwritten = Pick<Ready, "entries" | "hardState" | "snapshot">;

/**
 * Builds a storageAppend message. Returns undefined if there is nothing to write and no message
 * waits for earlier writes.
 */
export function storageAppend(core: RaftCore, unwritten: Unwritten): Message | undefined {
  const { entries, hardState, snapshot } = unwritten;
  const waiting = core.messagesAfterAppend;
  const isNeeded =
    entries.length > 0 || hardState !== undefined || snapshot !== undefined || waiting.length > 0;
  if (!isNeeded) return undefined;
  const message = makeMessage(MessageType.storageAppend, localAppendThread, core.id);
  message.entries = entries;
  if (hardState !== undefined) {
    message.term = hardState.term;
    message.vote = hardState.vote;
    message.commit = hardState.commit;
  }
  message.snapshot = snapshot;
  const response = storageAppendResponse(core, snapshot);
  // The storage response goes last, so that the leader's own acknowledgements look up their terms
  // while the entries are still in the unstable log.
  message.responses = response === undefined ? waiting : [...waiting, response];
  return message;
}

/**
 * Builds the response which reports that everything submitted so far is durable. It names the last
 * entry of the whole log, even if that entry was submitted earlier. Responses from earlier terms
 * are ignored, so the first response of a new term must cover their entries too.
 */
export function storageAppendResponse(
  core: RaftCore,
  snapshot: Snapshot | undefined,
): Message | undefined {
  const hasEntries = core.log.hasUnstable();
  if (!hasEntries && snapshot === undefined) return undefined;
  const response: MessageDraft = makeMessage(
    MessageType.storageAppendResp,
    core.id,
    localAppendThread,
    core.term,
  );
  if (hasEntries) {
    response.index = core.log.lastIndex();
    response.logTerm = core.log.lastTerm();
  }
  response.snapshot = snapshot;
  return response;
}

export function storageApply(core: RaftCore, entries: readonly Entry[]): Message {
  const message = makeMessage(MessageType.storageApply, localApplyThread, core.id);
  message.entries = entries;
  message.responses = [storageApplyResponse(core, entries)];
  return message;
}

export function storageApplyResponse(core: RaftCore, entries: readonly Entry[]): Message {
  const response = makeMessage(MessageType.storageApplyResp, core.id, localApplyThread);
  response.entries = entries;
  return response;
}
