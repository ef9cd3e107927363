// Message handling for candidates and pre-candidates. They count votes, and become followers when
// they hear from a leader of their term.

import { campaign } from "./election.ts";
import { handleAppend, handleHeartbeat, handleSnapshot } from "./follower.ts";
import { type Message, MessageType } from "./message.ts";
import type { RaftCore } from "./raft-core.ts";
import { appendEmptyEntry, broadcastAppend } from "./replication.ts";

export function stepCandidate(core: RaftCore, message: Message): "dropped" | undefined {
  switch (message.type) {
    case MessageType.prop:
      return "dropped";
    case MessageType.app:
      core.becomeFollower(message.term, message.from);
      handleAppend(core, message);
      return undefined;
    case MessageType.heartbeat:
      core.becomeFollower(message.term, message.from);
      handleHeartbeat(core, message);
      return undefined;
    case MessageType.snap:
      core.becomeFollower(message.term, message.from);
      handleSnapshot(core, message);
      return undefined;
    case MessageType.voteResp:
      if (core.role === "candidate") countVote(core, message);
      return undefined;
    case MessageType.preVoteResp:
      if (core.role === "preCandidate") countVote(core, message);
      return undefined;
    default:
      return undefined;
  }
}

function countVote(core: RaftCore, message: Message): void {
  core.tracker.recordVote(message.from, !message.reject);
  const { granted, rejected, result } = core.tracker.tally();
  core.config.trace?.(`received ${granted} votes and ${rejected} rejections at term ${core.term}`);
  if (result === "lost") {
    core.becomeFollower(core.term, 0n);
  } else if (result === "won" && core.role === "preCandidate") {
    campaign(core, "election");
  } else if (result === "won") {
    core.becomeLeader();
    appendEmptyEntry(core);
    broadcastAppend(core);
  }
}
