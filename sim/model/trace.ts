// Describes a path of states as one paragraph for each round. Messages that it omits were lost.

import { MessageType } from "../../src/store/raft/message.ts";
import { type Cluster, Slot, type State, type Verb } from "./cluster.ts";
import type { View } from "./observe.ts";
import type { Action, MessageInfo } from "./scenario.ts";

interface Step {
  readonly verb: Verb;
  readonly member: number;
  readonly input: number;
}

const typeNames = new Map(Object.entries(MessageType).map(([name, type]) => [type, name]));

const actionTexts: Record<Action["kind"], string> = {
  write: "proposes a write",
  slowWrite: "proposes a write, and its disk stalls",
  change: "proposes the membership change",
  heartbeat: "sends heartbeats",
  checkQuorum: "has not heard from",
  campaign: "times out",
  inquire: "inquires",
  expire: "forgets the answer of",
  endOffers: "stops waiting for remnants",
  endWait: "reaches the end of its wait",
  finishWrites: "finishes its writes",
  storeAbsences: "stores its record of absences",
  backup: "is copied",
  restart: "restarts",
  torn: "restarts with a torn write",
  cut: "restarts without its entries from",
  gap: "restarts with damage to entry",
  lostVote: "restarts without its term and vote",
  moved: "restarts from a current copy",
  restored: "restarts from its earlier copy",
  wiped: "restarts empty",
  wipedAlone: "restarts empty and knows no peer",
};

export function describePath(
  cluster: Cluster,
  path: readonly State[],
  violation: string,
): string[] {
  const lines: string[] = [];
  const shown: string[] = [];
  let messages: string[] = [];
  const endRound = (state: State) => {
    if (messages.length > 0) lines.push(`    ${messages.join(", ")}`);
    messages = [];
    for (const [at, text] of cluster.views(state).map(describeMember).entries()) {
      if (text !== shown[at]) lines.push(`      ${text}`);
      shown[at] = text;
    }
  };
  for (const [at, state] of path.entries()) {
    if (state[Slot.queue] === 0) endRound(state);
    const step = findStep(cluster, state, path[at + 1] ?? violation);
    if (step === undefined || step.verb === "lose") continue;
    const input = cluster.space.input(step.input);
    if (step.verb === "act") lines.push(`${step.member} ${describeAction(input as Action)}`);
    else messages.push(describeMessage(cluster.space.message(step.input), step.verb));
  }
  if (messages.length > 0) lines.push(`    ${messages.join(", ")}`);
  return lines;
}

function findStep(cluster: Cluster, state: State, goal: State | string): Step | undefined {
  let found: Step | undefined;
  cluster.expand(state, (next, verb, member, input) => {
    // A message that changes nothing is shown as lost.
    if (String(next) === String(goal) && (!found || verb === "lose"))
      found = { verb, member, input };
  });
  return found;
}

function describeAction(action: Action): string {
  const words: unknown[] = [actionTexts[action.kind]];
  if ("silent" in action) words.push(action.silent.join(" and "));
  if ("peer" in action) words.push(action.peer);
  if ("index" in action) words.push(action.index);
  if ("losesCommit" in action) words.push("and an old commit index");
  return words.join(" ");
}

function describeMessage({ message, kind, from, to }: MessageInfo, verb: Verb): string {
  const name = kind === "inquiry" || kind === "report" ? kind : typeNames.get(message.type);
  const indexes = message.entries.map(({ index }) => index).filter(Boolean);
  const details = [
    indexes.length > 0 ? `[${indexes.join(" ")}]` : "",
    message.reject && kind !== "report" ? " (rejects)" : "",
    verb === "delay" ? " (delayed)" : "",
    verb === "deliverLate" ? " (arrives late)" : "",
  ];
  return `${from}>${to} ${name}${details.join("")}`;
}

/** An entry is shown as index@term. The founding entries are omitted. */
function describeMember({ id, role, term, commit, disk, doubtTerm, isInDoubt }: View): string {
  const list = (entries: Iterable<{ index: number; term: number }>) =>
    `[${Array.from(entries, (entry) => `${entry.index}@${entry.term}`).join(" ")}]`;
  const facts = [`${id}: ${role} in term ${term}`];
  facts.push(`log ${list(disk.entries.filter((entry) => entry.term > 1))}`, `commit ${commit}`);
  if (isInDoubt) facts.push(`in doubt up to term ${doubtTerm ?? "unknown"}`);
  if (disk.doubt?.remnants.size) facts.push(`remnants ${list(disk.doubt.remnants.values())}`);
  for (const [away, match] of disk.absences.matches)
    facts.push(`${away} away since ${match}@${disk.absences.term}`);
  return facts.join(", ");
}
