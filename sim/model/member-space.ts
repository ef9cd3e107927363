// Numbers the states of single members, their inputs and lists of messages, and remembers each
// transition. The real core therefore runs once for each pair of a member's state and an input,
// however many states of the cluster contain that pair.

import {
  decodeInquiry,
  decodeReport,
  encodeInquiry,
  encodeReport,
} from "../../src/store/raft/doubt/inquiry.ts";
import { type Message, MessageType } from "../../src/store/raft/message.ts";
import { actionsOf } from "./actions.ts";
import type { Core } from "./load-core.ts";
import { currentNonce, type Input, type Member, MemberDriver } from "./member.ts";
import { ObjectCodec } from "./object-codec.ts";
import { type Observation, observe, type Status, statusOf, type View, viewOf } from "./observe.ts";
import type { Action, MessageInfo, MessageKind, Scenario } from "./scenario.ts";
import { TupleTable } from "./tuple-table.ts";

export interface Transition {
  readonly next: number;
  /** The list of the messages that the member sends. */
  readonly sent: number;
  /** 0 if the transition does not concern the history. */
  readonly observation: number;
}

export interface NumberedAction {
  readonly action: Action;
  readonly input: number;
}

/** Numbers strings from 1 on. */
export class Interner<Value> {
  readonly #ids = new Map<string, number>();
  readonly #values: Value[] = [];

  get size(): number {
    return this.#values.length;
  }

  add(key: string, make: () => Value): number {
    let id = this.#ids.get(key);
    if (id === undefined) {
      id = this.#values.push(make());
      this.#ids.set(key, id);
    }
    return id;
  }

  at(id: number): Value {
    return this.#values[id - 1] as Value;
  }
}

interface Local {
  readonly text: string;
  readonly status: Status;
  view: View | undefined;
  actions: readonly NumberedAction[] | undefined;
}

export class MemberSpace {
  readonly observations = new Interner<Observation>();
  readonly #scenario: Scenario;
  readonly #driver: MemberDriver;
  readonly #codec = new ObjectCodec();
  readonly #locals = new Interner<Local>();
  readonly #inputs = new Interner<{ readonly input: Input; readonly info?: MessageInfo }>();
  readonly #pairs = new TupleTable(2);
  readonly #transitions: Transition[] = [];
  /** A list is a pair of its first message and the rest. List 0 is empty. */
  readonly #lists = new TupleTable(2);
  readonly #heads = [0];
  readonly #tails = [0];
  readonly #outdated = new Map<number, number>();
  readonly #pair = new Int32Array(2);
  readonly #endRound: readonly [number, number];

  constructor(scenario: Scenario, core: Core) {
    this.#scenario = scenario;
    this.#driver = new MemberDriver(scenario, core);
    this.#lists.add(this.#pair);
    this.#endRound = [
      this.number({ kind: "endRound" }),
      this.number({ kind: "endRound", isAwaited: true }),
    ];
  }

  get transitionCount(): number {
    return this.#transitions.length;
  }

  create(id: number): number {
    return this.#add(this.#driver.create(id));
  }

  status(state: number): Status {
    return this.#locals.at(state).status;
  }

  view(state: number): View {
    const local = this.#locals.at(state);
    local.view ??= viewOf(this.#decode(state), local.status);
    return local.view;
  }

  actions(state: number): readonly NumberedAction[] {
    const local = this.#locals.at(state);
    local.actions ??= actionsOf(this.view(state), this.#scenario).map((action) => ({
      action,
      input: this.number(action),
    }));
    return local.actions;
  }

  number(input: Input): number {
    const id = this.#inputs.add(this.#codec.encode(input), () =>
      input.kind === "message" ? { input, info: infoOf(input.message) } : { input },
    );
    const { info } = this.#inputs.at(id);
    if (input.kind === "message" && !input.hasLeader && info?.kind === "inquiry")
      info.withLeader ||= this.number({ ...input, hasLeader: true });
    return id;
  }

  input(input: number): Input {
    return this.#inputs.at(input).input;
  }

  message(input: number): MessageInfo {
    return this.#inputs.at(input).info as MessageInfo;
  }

  /** Ends the round for one member. A follower has nothing to reset. */
  endRound(state: number, isAwaited = false): number {
    if (this.status(state).role === "follower") return state;
    return this.step(state, this.#endRound[isAwaited ? 1 : 0]).next;
  }

  step(state: number, input: number): Transition {
    this.#pair[0] = state;
    this.#pair[1] = input;
    const id = this.#pairs.add(this.#pair);
    if (id === this.#transitions.length) this.#transitions.push(this.#run(state, input));
    return this.#transitions[id] as Transition;
  }

  head(list: number): number {
    return this.#heads[list] as number;
  }

  tail(list: number): number {
    return this.#tails[list] as number;
  }

  prepend(head: number, tail: number): number {
    this.#pair[0] = head;
    this.#pair[1] = tail;
    const list = this.#lists.add(this.#pair);
    if (list === this.#heads.length) {
      this.#heads.push(head);
      this.#tails.push(tail);
    }
    return list;
  }

  concat(first: number, second: number): number {
    if (first === 0 || second === 0) return first + second;
    return this.prepend(this.head(first), this.concat(this.tail(first), second));
  }

  /** Returns a delayed message as it appears after a restart of member `id`, which changes its nonce. */
  afterRestart(input: number, id: number): number {
    const { message, kind, from, to } = this.message(input);
    if (!(kind === "inquiry" && from === id) && !(kind === "report" && to === id)) return input;
    const outdated =
      this.#outdated.get(input) ?? this.number({ kind: "message", message: withOldNonce(message) });
    this.#outdated.set(input, outdated);
    return outdated;
  }

  #run(state: number, input: number): Transition {
    const before = this.status(state);
    let result: ReturnType<MemberDriver["run"]>;
    try {
      result = this.#driver.run(this.#decode(state), this.input(input));
    } catch (error) {
      const observation = this.#addObservation({ id: before.id, error: (error as Error).message });
      return { next: state, sent: 0, observation };
    }
    const { member, effects } = result;
    const next = this.#add(member);
    const sent = effects.sent.reduceRight(
      (list, message) => this.prepend(this.number({ kind: "message", message }), list),
      0,
    );
    const seen = observe(before, this.status(next), member, effects);
    return { next, sent, observation: seen ? this.#addObservation(seen) : 0 };
  }

  #addObservation(observation: Observation): number {
    return this.observations.add(JSON.stringify(observation), () => observation);
  }

  #add(member: Member): number {
    const text = this.#codec.encode(member);
    return this.#locals.add(text, () => {
      const status = statusOf(member, this.#scenario);
      return { text, status, view: undefined, actions: undefined };
    });
  }

  #decode(state: number): Member {
    return this.#codec.decode(this.#locals.at(state).text);
  }
}

const messageKinds: Partial<Record<MessageType, MessageKind>> = {
  [MessageType.appResp]: "ack",
  [MessageType.vote]: "vote",
  [MessageType.voteResp]: "vote",
  [MessageType.preVote]: "preVote",
  [MessageType.preVoteResp]: "preVote",
  [MessageType.heartbeat]: "heartbeat",
  [MessageType.heartbeatResp]: "heartbeat",
};

function infoOf(message: Message): MessageInfo {
  const doubtKind = decodeInquiry(message.context) ? "inquiry" : decodeReport(message) && "report";
  const kind = doubtKind ?? messageKinds[message.type] ?? "append";
  return { message, from: Number(message.from), to: Number(message.to), kind, withLeader: 0 };
}

function withOldNonce(message: Message): Message {
  const nonce = currentNonce + 1;
  const inquiry = decodeInquiry(message.context);
  if (inquiry) return { ...message, context: encodeInquiry({ ...inquiry, nonce }) };
  const report = decodeReport(message);
  return { ...message, ...(report && encodeReport({ ...report, nonce })) };
}
