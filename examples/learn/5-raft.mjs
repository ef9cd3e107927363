// 5. Raft lets three members agree on one log. Portal's core does nothing by itself: we are its clock, its
// disks and its network, and print every message.
//
//   node examples/learn/5-raft.mjs
import { Random } from "../../dist/src/base/random.js";
import { LogStorage } from "../../dist/src/store/raft/log-storage.js";
import { MessageType } from "../../dist/src/store/raft/message.js";
import { RawNode } from "../../dist/src/store/raft/raw-node.js";

const ids = [1n, 2n, 3n];
const nobody = { learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
const members = ids.map((id) => {
  const disk = new LogStorage({
    hardState: { term: 0, vote: 0n, commit: 0 },
    snapshot: { index: 0, term: 0, confState: { voters: ids, ...nobody } },
    entries: [],
  });
  const limits = { maxSizePerMsg: 1_000_000, maxInflightMsgs: 10 };
  const times = { electionTick: 10, heartbeatTick: 1, random: new Random(Number(id)) };
  return { id, disk, isUp: true, raft: new RawNode({ id, storage: disk, ...limits, ...times }) };
});

/** Carries messages and writes entries, until nobody has anything to say. */
function settle() {
  let messages = [];
  do {
    for (const message of messages) deliver(message);
    messages = members.flatMap(work);
  } while (messages.length > 0);
}

/** Does what one member's core asks for, and returns what it says to the others. */
function work({ id, disk, raft, isUp }) {
  const said = [];
  while (isUp && raft.hasReady()) {
    const { hardState, entries, messages, committedEntries } = raft.ready();
    if (hardState) disk.setHardState(hardState); // the disk comes first: a member keeps its word
    disk.append(entries);
    said.push(...messages);
    for (const { index, data } of committedEntries) {
      const text = Buffer.from(data).toString();
      if (text !== "") console.log(`        ${id} applies entry ${index}: ${text}`);
    }
    raft.advance();
  }
  return said;
}

function deliver(message) {
  const { from, to, type } = message;
  const receiver = members.find(({ id }) => id === to);
  const lost = receiver.isUp ? "" : "  (nobody hears it)";
  console.log(`${from} -> ${to}  ${phrases.get(type)(message)}${lost}`);
  if (receiver.isUp) receiver.raft.step(message);
}

const phrases = new Map([
  [MessageType.vote, ({ term }) => `vote for me in term ${term}`],
  [MessageType.voteResp, ({ reject }) => (reject ? "no" : "you have my vote")],
  [MessageType.app, ({ entries, commit }) => [...entries.map(take), committed(commit)].join(", ")],
  [MessageType.appResp, ({ index }) => `I have all up to ${index}`],
  [MessageType.heartbeat, () => "I am still here"],
  [MessageType.heartbeatResp, () => "I hear you"],
]);
const take = ({ index }) => `take entry ${index}`;
const committed = (index) => `committed up to ${index}`;

const [first, second] = members;
console.log("Member 1 has heard of no leader for too long:");
first.raft.campaign();
settle();

console.log("\nA client writes:");
first.raft.propose([{ type: 0, data: Buffer.from("greeting = hello") }]);
settle();

console.log("\nMember 1 is gone, and member 2 notices:");
first.isUp = false;
second.raft.campaign();
settle();

console.log("\nTwo of three are enough to go on:");
second.raft.propose([{ type: 0, data: Buffer.from("greeting = good bye") }]);
settle();

console.log("\nMember 1 is back:");
first.isUp = true;
second.raft.tick();
settle();
