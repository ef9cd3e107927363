// Continues from a state without faults, to check an obligation of promise.ts. Every message among
// the running members arrives, and every timer fires in turn. The run succeeds when all doubts have
// ended and a leader has committed a new write. The scenario's bounds do not apply to it.

import type { Input } from "./member.ts";
import type { MemberSpace } from "./member-space.ts";
import type { Status } from "./observe.ts";
import type { Obligation } from "./promise.ts";
import { maxMembers } from "./scenario.ts";
import { TupleTable } from "./tuple-table.ts";

const maxRounds = 8;
/** The offers of remnants end in this round, and the wait for silent voters in the next. */
const patientRounds = 3;
const maxMessagesPerAction = 1000;

export class FairRun {
  readonly #space: MemberSpace;
  /** The starts of earlier runs. All have succeeded, because the search ends at the first failure. */
  readonly #starts = new TupleTable(1 + maxMembers);
  readonly #start = new Int32Array(1 + maxMembers);
  readonly #inputs = new Map<string, number>();
  #obligation: Obligation = { up: [] };
  /** The members' states by id, with 0 for a member that is down. */
  #states: number[] = [];
  #error: string | undefined;

  constructor(space: MemberSpace) {
    this.#space = space;
  }

  /** Returns a description of the failure, if there is one. `states` starts with member 1. */
  check(states: ArrayLike<number>, obligation: Obligation): string | undefined {
    const { up, partition, keepsLeader } = obligation;
    const start = this.#start.fill(0);
    for (const id of up) start[id] = states[id - 1] as number;
    start[0] = (keepsLeader ? 1 : 0) + (partition ? 2 * partition[0] + 16 * partition[1] : 0);
    const known = this.#starts.size;
    if (this.#starts.add(start) < known) return undefined;
    this.#obligation = obligation;
    this.#states = [0, ...start.subarray(1)];
    for (let round = 0; round < maxRounds && !this.#error; round++)
      if (this.#runRound(round) && !this.#error) return undefined;
    const limits = [
      partition ? ` while ${partition.join(" cannot reach ")}` : "",
      keepsLeader ? " without an election timeout" : "",
    ];
    const cause = this.#error ? `: ${this.#error}` : "";
    return `members ${up.join(", ")} do not recover${limits.join("")}${cause}`;
  }

  #runRound(round: number): boolean {
    const { up, keepsLeader } = this.#obligation;
    for (const id of up) {
      if (this.#status(id).stalledWrites > 0) this.#act(id, "finishWrites");
      if (this.#status(id).isStoringAbsences) this.#act(id, "storeAbsences");
    }
    for (const id of up) if (this.#status(id).role === "leader") this.#act(id, "heartbeat");
    for (const id of up) {
      if (!this.#status(id).isInDoubt || this.#hasLeader(id)) continue;
      if (round === 1) this.#expireAnswers(id);
      const timer = round === patientRounds ? "endOffers" : "endWait";
      this.#act(id, round < patientRounds ? "inquire" : timer);
    }
    for (const id of up) if (!keepsLeader && !this.#hasLeader(id)) this.#act(id, "campaign");
    const leader = up.find((id) => this.#status(id).role === "leader");
    if (leader === undefined || up.some((id) => this.#isRecovering(id, leader))) return false;
    const { lastIndex } = this.#status(leader);
    this.#act(leader, "write");
    if (this.#status(leader).commit > lastIndex) return true;
    const silent = this.#space
      .view(this.#states[leader] as number)
      .voters.filter((id) => !this.#follows(id, leader));
    this.#run(leader, this.#space.number({ kind: "checkQuorum", silent }));
    return false;
  }

  #expireAnswers(id: number): void {
    for (const peer of this.#space.view(this.#states[id] as number).answered) {
      if (!this.#states[peer] || this.#isCut(id, peer))
        this.#run(id, this.#space.number({ kind: "expire", peer }));
    }
  }

  /** A member cannot recover if it is cut off from the leader or is not in its configuration. */
  #isRecovering(id: number, leader: number): boolean {
    if (!this.#status(id).isInDoubt || this.#isCut(id, leader)) return false;
    return this.#space.view(this.#states[leader] as number).voters.includes(id);
  }

  #isCut(from: number, to: number): boolean {
    const { partition } = this.#obligation;
    return from !== to && partition?.includes(from) === true && partition.includes(to);
  }

  #hasLeader(id: number): boolean {
    return this.#obligation.up.some((leader) => this.#follows(id, leader));
  }

  #follows(id: number, leader: number): boolean {
    if (!this.#states[id] || !this.#states[leader]) return false;
    const [own, { role, term }] = [this.#status(id), this.#status(leader)];
    const isMute = own.isInDoubt && own.doubtTerm === undefined;
    return role === "leader" && term === own.term && !isMute;
  }

  #status(id: number): Status {
    return this.#space.status(this.#states[id] as number);
  }

  #act(id: number, kind: string): void {
    this.#run(id, this.#number(kind));
  }

  #number(kind: string): number {
    const input = this.#inputs.get(kind) ?? this.#space.number({ kind } as Input);
    this.#inputs.set(kind, input);
    return input;
  }

  #run(id: number, input: number): void {
    const space = this.#space;
    const { up } = this.#obligation;
    let queue = this.#step(id, input);
    for (let count = 0; queue !== 0 && !this.#error; count++) {
      if (count === maxMessagesPerAction) this.#error = "they exchange messages without end";
      const head = space.head(queue);
      const { from, to, withLeader } = space.message(head);
      queue = space.tail(queue);
      if (!this.#states[to] || this.#isCut(from, to)) continue;
      queue = space.concat(
        queue,
        this.#step(to, withLeader && this.#hasLeader(to) ? withLeader : head),
      );
    }
    for (const one of up) this.#states[one] = space.endRound(this.#states[one] as number);
  }

  #step(id: number, input: number): number {
    const { next, sent, observation } = this.#space.step(this.#states[id] as number, input);
    this.#states[id] = next;
    if (observation !== 0) this.#error ??= this.#space.observations.at(observation).error;
    return sent;
  }
}
