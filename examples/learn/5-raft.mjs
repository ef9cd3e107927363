// 5. Raft lets three members agree on one log. Portal's Raft core performs no I/O, so this program
// acts as its clock, disks and network, and prints every message.
//
//   node examples/learn/5-raft.mjs
import { Random } from "../../dist/src/base/random.js";
import { LogStorage } from "../../dist/src/store/raft/log-storage.js";
import { MessageType } from "../../dist/src/store/raft/message.js";
import { RawNode } from "../../dist/src/store/raft/raw-node.js";

const ids = [1n, 2n, 3n];
const noChanges = { learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
const members = ids.map((id) => {
  const disk = new LogStorage({
    hardState: { term: 0, vote: 0n, commit: 0 },
    snapshot: { index: 0, term: 0, confState: { voters: ids, ...noChanges } },
    entries: [],
  });
  const limits = { maxSizePerMsg: 1_000_000, maxInflightMsgs: 10 };
  const times = { electionTick: 10, heartbeatTick: 1, random: new Random(Number(id)) };
  return { id, disk, isUp: true, raft: new RawNode({ id, storage: disk, ...limits, ...times }) };
});

/** Delivers messages and processes their effects until no messages remain. */
function settle() {
  let messages = [];
  do {
    for (const message of messages) deliver(message);
    messages = members.flatMap(work);
  } while (messages.length > 0);
}

/** Processes one member's pending output, and returns its outgoing messages. */
function work({ id, disk, raft, isUp }) {
  const outgoing = [];
  while (isUp && raft.hasReady()) {
    const { hardState, entries, messages, committedEntries } = raft.ready();
    if (hardState) disk.setHardState(hardState); // persist before sending any message
    disk.append(entries);
    outgoing.push(...messages);
    for (const { index, data } of committedEntries) {
      const text = Buffer.from(data).toString();
      if (text !== "") console.log(`        ${id} applies entry ${index}: ${text}`);
    }
    raft.advance();
  }
  return outgoing;
}

function deliver(message) {
  const { from, to, type } = message;
  const receiver = members.find(({ id }) => id === to);
  const lost = receiver.isUp ? "" : "  (lost)";
  console.log(`${from} -> ${to}  ${phrases.get(type)(message)}${lost}`);
  if (receiver.isUp) receiver.raft.step(message);
}

const phrases = new Map([
  [MessageType.vote, ({ term }) => `request vote for term ${term}`],
  [MessageType.voteResp, ({ reject }) => (reject ? "vote rejected" : "vote granted")],
  [
    MessageType.app,
    ({ entries, commit }) => [...entries.map(append), committed(commit)].join(", "),
  ],
  [MessageType.appResp, ({ index }) => `acknowledge up to ${index}`],
  [MessageType.heartbeat, () => "heartbeat"],
  [MessageType.heartbeatResp, () => "heartbeat response"],
]);
const append = ({ index }) => `append entry ${index}`;
const committed = (index) => `committed up to ${index}`;

const [first, second] = members;
console.log("Member 1 times out and starts an election:");
first.raft.campaign();
settle();

console.log("\nA client writes:");
first.raft.propose([{ type: 0, data: Buffer.from("greeting = hello") }]);
settle();

console.log("\nMember 1 fails, and member 2 starts an election:");
first.isUp = false;
second.raft.campaign();
settle();

console.log("\nTwo of three members can still commit:");
second.raft.propose([{ type: 0, data: Buffer.from("greeting = goodbye") }]);
settle();

console.log("\nMember 1 returns and catches up:");
first.isUp = true;
second.raft.tick();
settle();
