// A Raft group whose members lose parts of their logs. It has no safety checker, which would object
// to the losses themselves.

import { expect } from "vitest";
import type { LogDoubt, WaitStatus } from "../doubt/doubt.ts";
import { decodeInquiry } from "../doubt/inquiry.ts";
import { LogStorage } from "../log-storage.ts";
import type { Message } from "../message.ts";
import { configOf, type MemberSettings, TestMember } from "./test-member.ts";

export const writes = ["a", "b", "c", "d", "e", "f"];
const events = { handledReady() {}, applied() {}, mayRead() {} };

export class LossGroup {
  readonly members: TestMember[];
  readonly verdicts = new Map<number, WaitStatus>();
  /** The members that ignore the context of an inquiry, as etcd does. */
  readonly plain = new Set<bigint>();
  /** The members that store no absences for now. */
  readonly hungDisks = new Set<bigint>();
  isLost = (_: Message) => false;
  readonly #settings: MemberSettings;

  /** Member 1 leads term 2, and commits `writes` as entries 3 to 8 without the members in `away`. */
  constructor(size: number, away: number[] = [], extra: MemberSettings = {}) {
    const ids = Array.from({ length: size }, (_, i) => BigInt(i + 1));
    const settings = { preVote: true, checkQuorum: true, ...extra };
    this.#settings = settings;
    this.members = ids.map((id) => new TestMember(id, configOf(ids, []), settings, events, 1));
    this.at(1).raft.campaign();
    this.run(1);
    for (const id of away) this.at(id).crash();
    this.at(1).raft.propose(writes.map((text) => ({ type: 0, data: Buffer.from(text) })));
    this.run(1);
  }

  at(id: number) {
    return this.members[id - 1] as TestMember;
  }

  /** Starts a member that knows the founders and is not in their configuration yet. */
  addMember() {
    const id = BigInt(this.members.length + 1);
    this.members.push(new TestMember(id, this.at(1).state.confState, this.#settings, events, 1));
  }

  get leader() {
    return this.members.find(({ isUp, raft }) => isUp && raft.role === "leader")?.id;
  }

  entries(id: number) {
    const { disk } = this.at(id);
    return disk.entries(2, disk.lastIndex() + 1, Number.POSITIVE_INFINITY) ?? [];
  }

  /** Restarts a member whose log ends before `index`. With `null`, it does not know of the loss. */
  cut(id: number, index: number, doubt: Partial<LogDoubt> | null = {}) {
    const member = this.at(id);
    const entries = this.entries(id).filter((entry) => entry.index < index);
    member.crash();
    member.states.length = 1;
    const hardState = { term: entries.length > 0 ? 2 : 1, vote: 0n, commit: 1 };
    member.disk = new LogStorage({ hardState, snapshot: member.state, entries });
    const held = entries.at(-1) ?? member.state;
    const onWaiting = (status: WaitStatus) => this.verdicts.set(id, status);
    const facts = { term: 2, held, isEndKnown: false, commit: 1, remnants: new Map(), onWaiting };
    member.restart(doubt ? { ...facts, ...doubt } : undefined);
  }

  /** Restarts a member whose entry `index` is unreadable. */
  damage(id: number, index: number) {
    const rest = this.entries(id).filter((entry) => entry.index > index);
    const remnants = new Map(rest.map((entry) => [entry.index, { ...entry, previousTerm: 2 }]));
    this.cut(id, index, { remnants, held: { index: 8, term: 2 }, isEndKnown: index < 8 });
  }

  run(ticks: number) {
    for (let tick = 0; tick < ticks; tick++) {
      const up = this.members.filter(({ isUp }) => isUp);
      for (const { raft } of up) raft.tick();
      for (let busy = up; busy.length > 0; busy = up.filter(({ raft }) => raft.hasReady())) {
        for (const member of busy) {
          const messages = [...member.handleReady(), ...member.writeNext()];
          member.applyNext();
          if (!this.hungDisks.has(member.id)) member.storeAbsences();
          for (const message of messages) this.#deliver(message);
        }
      }
    }
  }

  expectWhole(expected = writes) {
    this.run(100);
    expect(this.leader).toBeDefined();
    for (const { id, raft } of this.members.filter(({ isUp }) => isUp)) {
      const texts = this.entries(Number(id)).map(({ data }) => Buffer.from(data).toString());
      expect(texts.filter(Boolean)).toEqual(expected);
      expect([raft.doubt, raft.commit]).toEqual([undefined, raft.lastIndex]);
    }
  }

  #deliver(message: Message) {
    const { isUp, raft } = this.at(Number(message.to));
    const isStripped = this.plain.has(message.to) && decodeInquiry(message.context);
    if (isUp && !this.isLost(message))
      raft.step(isStripped ? { ...message, context: new Uint8Array(0) } : message);
  }
}
