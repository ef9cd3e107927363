// The clients of a simulated cluster. Each client has one call in flight at a time, and records the
// call and its outcome in the history. If a call times out, its outcome is unknown.

import type { Random } from "../src/base/random.ts";
import type { MemberReplica } from "../src/store/member/replica/member-replica.ts";
import {
  type Action,
  type Call,
  describeAction,
  describeOutcome,
  type Outcome,
} from "./checkers/history.ts";
import type { LeaseRules } from "./checkers/lease-rules.ts";
import type { EventLog } from "./event-log.ts";
import type { Machine } from "./machine.ts";
import {
  decodeReply,
  encodeCommand,
  outcomeOfError,
  type Proposed,
  readLocally,
} from "./requests.ts";
import type { EventQueue } from "./world/event-queue.ts";

/** The user that clients act as once authentication is enabled. It can read and write every key. */
export const defaultUser = "everybody";

export interface ClientWorld {
  readonly queue: EventQueue;
  readonly eventLog: EventLog;
  readonly leases: LeaseRules;
  readonly machines: readonly Machine[];
  readonly history: History;
  readonly callTimeoutMs?: number;
  readonly onOutcome?: (action: Action, outcome: Outcome) => void;
}

/**
 * Records calls in order of completion, and assigns a total order to all invocations and returns.
 */
export class History {
  readonly calls: Call[] = [];
  /** Number of calls in flight. */
  open = 0;
  #order = 0;
  #calls = 0;

  next(): number {
    return this.#order++;
  }

  nextCall(): number {
    return this.#calls++;
  }
}

const defaultTimeoutMs = 4000;
const hopMs = 0.5;
/** The reason of a call that was refused because its member is down. */
const notRunning = "not running";

/** Sends a client's calls to one member at a time and records them in the history. */
export class Caller {
  readonly name: string;
  readonly world: ClientWorld;
  readonly random: Random;
  readonly #user: string;
  machine: Machine;

  constructor(name: string, world: ClientWorld, random: Random, user = defaultUser) {
    this.name = name;
    this.world = world;
    this.random = random;
    this.#user = user;
    this.machine = random.pick(world.machines);
  }

  /** Switches to a random running member, or to any machine if none is running. */
  switchMachine(): void {
    const running = this.world.machines.filter(({ replica }) => replica !== undefined);
    this.machine = this.random.pick(running.length > 0 ? running : this.world.machines);
  }

  /**
   * Invokes the action. Calls `done` exactly once, when the outcome arrives or the call times out.
   */
  call(action: Action, done: (outcome: Outcome) => void): void {
    const { queue, history, eventLog, leases } = this.world;
    const { machine, name } = this;
    const started = {
      id: history.nextCall(),
      client: name,
      member: machine.name,
      action,
      invokedAt: history.next(),
      invokedMs: queue.nowMs,
    };
    eventLog.note(name, () => `call ${started.id} at ${machine.name}: ${describeAction(action)}`);
    if (action.kind === "grant")
      leases.noteRequested(action.lease, action.ttlSeconds * 1000, queue.nowMs);
    if (action.kind === "keepAlive") leases.noteRequested(action.lease, 0, queue.nowMs);
    if (action.kind === "revoke") leases.noteRevokeRequested(action.lease);
    history.open++;
    let isFinished = false;
    const finish = (outcome: Outcome): void => {
      if (isFinished) return;
      isFinished = true;
      history.open--;
      timer.cancel();
      const ended = { returnedAt: history.next(), returnedMs: queue.nowMs };
      eventLog.note(name, () => `call ${started.id}: ${describeOutcome(outcome)}`);
      this.#noteLease(action, outcome, started.invokedMs);
      history.calls.push({ ...started, ...ended, outcome });
      this.world.onOutcome?.(action, outcome);
      done(outcome);
    };
    const timeoutMs = this.world.callTimeoutMs ?? defaultTimeoutMs;
    const timer = queue.schedule(timeoutMs, () => finish({ kind: "unknown", reason: "no answer" }));
    const { life } = machine;
    const answer = (outcome: Outcome): void => {
      queue.schedule(hopMs, () => finish(outcome));
    };
    const answerAlive = (outcome: Outcome): void => {
      if (!life.isOver) answer(outcome);
    };
    queue.schedule(hopMs, () => {
      if (life.isOver || machine.replica === undefined) {
        answer({ kind: "refused", reason: notRunning });
        return;
      }
      life.deliver(() => {
        if (machine.replica)
          perform(machine.replica, action, { name, user: this.#user }, answerAlive);
      });
    });
  }

  #noteLease(action: Action, outcome: Outcome, invokedMs: number): void {
    if (outcome.kind !== "ok") return;
    if (action.kind !== "grant" && action.kind !== "keepAlive") return;
    const ttlMs = (outcome.ttlSeconds ?? 0) * 1000;
    if (ttlMs > 0) {
      this.world.leases.noteRenewed(action.lease, ttlMs, invokedMs, this.world.queue.nowMs);
    }
  }
}

interface Sender {
  readonly name: string;
  readonly user: string;
}

/** Executes a request on a replica in the same way as the services in src/store/api. */
function perform(
  replica: MemberReplica,
  action: Action,
  sender: Sender,
  answer: (outcome: Outcome) => void,
): void {
  const fail = (_code: number, message: string): void => answer(outcomeOfError(message));
  if (action.kind === "keepAlive") {
    replica.leaseCalls.renew(action.lease).then(
      (ttlSeconds) => {
        // A single-member cluster with a full disk renews leases only in memory. Such a renewal is
        // guaranteed only for the current term, so record its outcome as unknown.
        if (replica.fullDisk && replica.canReadNow()) answer(outcomeOfError("the disk is full"));
        else answer({ kind: "ok", revision: 0, succeeded: true, results: [], ttlSeconds });
      },
      (error: Error) => answer(outcomeOfError(error.message)),
    );
    return;
  }
  if (action.kind === "read") {
    if (action.isSerializable || replica.canReadNow()) {
      readLocally(replica, action, answer);
      return;
    }
    const onReadable = (): void => readLocally(replica, action, answer);
    replica.readIndex({ onReadable, fail });
    return;
  }
  propose(replica, action, sender, answer, fail);
}

function propose(
  replica: MemberReplica,
  action: Proposed,
  { name, user }: Sender,
  answer: (outcome: Outcome) => void,
  fail: (code: number, message: string) => void,
): void {
  const [field, message] = encodeCommand(action);
  const reply = (source: Uint8Array, start: number, end: number): void =>
    answer(decodeReply(action, source.subarray(start, end)));
  // An auth token would carry the same information.
  const principal = replica.auth.enabled ? replica.auth.infoOf(user) : undefined;
  const call = { reply, fail, peer: { address: `${name}:1` } };
  replica.propose(field, call, message, 0, message.length, principal);
}

const registerKeys = ["r0", "r1", "r2"];
const sharedKeys = ["t0", "t1", "t2", "t3"];

/** Issues random puts, reads, deletes, compare-and-swaps and transactions until it is stopped. */
export class KvClient {
  readonly #caller: Caller;
  readonly #thinkMs: number;
  readonly #observed = new Map<string, { modRevision: number; value: string }>();
  #values = 0;
  #lastRevision = 1;
  #isStopped = false;

  constructor(name: string, world: ClientWorld, random: Random, thinkMs?: number) {
    this.#caller = new Caller(name, world, random);
    this.#thinkMs = thinkMs ?? random.pick([20, 60, 150]);
    this.#next();
  }

  stop(): void {
    this.#isStopped = true;
  }

  #next(): void {
    const { random, world } = this.#caller;
    world.queue.schedule(random.float() * 2 * this.#thinkMs, () => {
      if (this.#isStopped) return;
      if (random.chance(0.03)) this.#caller.switchMachine();
      this.#caller.call(this.#randomAction(), (outcome) => {
        this.#recordOutcome(outcome);
        if (outcome.kind === "unknown" || outcome.kind === "refused") {
          if (random.chance(0.7)) this.#caller.switchMachine();
        }
        this.#next();
      });
    });
  }

  #recordOutcome(outcome: Outcome): void {
    if (outcome.kind !== "ok") return;
    this.#lastRevision = Math.max(this.#lastRevision, outcome.revision);
    for (const result of outcome.results) {
      if (result.kind !== "get") continue;
      for (const { key, modRevision, value } of result.kvs) {
        this.#observed.set(key, { modRevision, value });
      }
    }
  }

  #randomAction(): Action {
    const { random } = this.#caller;
    const key = random.pick(registerKeys);
    const roll = random.float();
    if (roll < 0.32) return write([this.#put(key)]);
    if (roll < 0.37) return write([{ kind: "delete", key, rangeEnd: undefined }]);
    if (roll < 0.65) return read(key, undefined, random.chance(0.1));
    if (roll < 0.73) return this.#swap(key);
    if (roll < 0.86) return this.#txn();
    if (roll < 0.93) return read("t", "u", false);
    if (roll < 0.96) return this.#readPast();
    if (roll < 0.98)
      return write([{ kind: "delete", key: random.pick(["t1", "t3"]), rangeEnd: "u" }]);
    return { kind: "compact", revision: Math.max(1, this.#lastRevision - random.below(20)) };
  }

  #put(key: string) {
    const value = `${this.#caller.name}-${this.#values++}`;
    return { kind: "put", key, value, lease: 0n } as const;
  }

  #swap(key: string): Action {
    const value = this.#observed.get(key)?.value ?? "nothing";
    const compares = [{ target: "value", key, equals: value } as const];
    return { kind: "write", compares, success: [this.#put(key)], failure: [get(key)] };
  }

  #txn(): Action {
    const { random } = this.#caller;
    const [first, second] = random.shuffle([...sharedKeys]) as [string, string];
    const compares = random.chance(0.5)
      ? [
          {
            target: "modRevision",
            key: first,
            equals: this.#observed.get(first)?.modRevision ?? 0,
          } as const,
        ]
      : [];
    return {
      kind: "write",
      compares,
      success: [this.#put(first), get(second), this.#put(second)],
      failure: [{ kind: "get", key: "t", rangeEnd: "u" }],
    };
  }

  #readPast(): Action {
    const revision = Math.max(1, this.#lastRevision - this.#caller.random.below(30));
    return { kind: "read", key: "t", rangeEnd: "u", revision, isSerializable: false };
  }
}

function write(success: Extract<Action, { kind: "write" }>["success"]): Action {
  return { kind: "write", compares: [], success, failure: [] };
}

/**
 * A client that only reads and never switches members. It never blocks on a write or fails over
 * after a timeout, so it is likely to observe any stale data that its member serves.
 */
export class ReadClient {
  readonly #caller: Caller;
  #isStopped = false;

  constructor(machine: Machine, world: ClientWorld, random: Random) {
    this.#caller = new Caller(
      `reader of ${machine.name}`,
      { ...world, machines: [machine] },
      random,
    );
    this.#next();
  }

  stop(): void {
    this.#isStopped = true;
  }

  #next(): void {
    const { random, world } = this.#caller;
    world.queue.schedule(random.float() * 40, () => {
      if (!this.#isStopped) this.#caller.call(read("t", "u", false), () => this.#next());
    });
  }
}

function read(key: string, rangeEnd: string | undefined, isSerializable: boolean): Action {
  return { kind: "read", key, rangeEnd, revision: 0, isSerializable };
}

function get(key: string) {
  return { kind: "get", key, rangeEnd: undefined } as const;
}

/**
 * Repeatedly grants a lease, attaches a key, keeps the lease alive for a while, and then revokes it
 * or lets it expire.
 */
export class LeaseClient {
  readonly #caller: Caller;
  readonly #number: number;
  #leases = 0;
  #isStopped = false;

  constructor(number: number, world: ClientWorld, random: Random) {
    this.#number = number;
    this.#caller = new Caller(`lease${number}`, world, random);
    this.#grant();
  }

  stop(): void {
    this.#isStopped = true;
  }

  #later(ms: number, action: () => void): void {
    this.#caller.world.queue.schedule(ms, () => {
      if (!this.#isStopped) action();
    });
  }

  #grant(): void {
    const { random } = this.#caller;
    this.#later(random.float() * 500, () => {
      const lease = BigInt(this.#number * 1000 + ++this.#leases);
      const ttlSeconds = random.between(1, 3);
      this.#caller.call({ kind: "grant", lease, ttlSeconds }, (outcome) => {
        if (outcome.kind === "ok") this.#attach(lease, (outcome.ttlSeconds ?? 0) * 1000);
        else {
          this.#caller.switchMachine();
          this.#grant();
        }
      });
    });
  }

  #attach(lease: bigint, ttlMs: number): void {
    const put = { kind: "put", key: `l${lease}`, value: `lease-${lease}`, lease } as const;
    this.#caller.call(write([put]), () =>
      this.#keepAlive(lease, ttlMs, this.#caller.random.below(8)),
    );
  }

  #keepAlive(lease: bigint, ttlMs: number, times: number): void {
    const { random } = this.#caller;
    this.#later(ttlMs / 3, () => {
      if (times > 0) {
        this.#caller.call({ kind: "keepAlive", lease }, (outcome) => {
          if (outcome.kind !== "ok") this.#caller.switchMachine();
          if (outcome.kind === "refused" && outcome.reason !== notRunning) this.#grant();
          else this.#keepAlive(lease, ttlMs, times - 1);
        });
      } else if (random.chance(0.3)) {
        this.#caller.call({ kind: "revoke", lease }, () => this.#grant());
      } else this.#grant();
    });
  }
}
