// Runs real clients against simulated members, deterministically from a seed. A run has two parts:
//
// 1. Without faults, one script runs on a warm client and on cold ones. Every result must equal
//    that of a sequential model.
// 2. Several clients run random programs on the same keys while the nemesis injects faults. Once
//    every late request has arrived, `checkCalls` compares their calls with the store's history.

import { Random } from "../../src/base/random.ts";
import { Client, type ClientOptions, type Turn } from "../../src/client/index.ts";
import { systemClock } from "../../src/io/time/clock.ts";
import { parseLimits } from "../../src/store/config/limits-file.ts";
import type { ObservedEvent, Violation } from "../checkers/history.ts";
import { LeaseRules } from "../checkers/lease-rules.ts";
import { EventLog } from "../event-log.ts";
import type { Machine } from "../machine.ts";
import { Observer } from "../observer.ts";
import { ScriptedCluster } from "../scripted-cluster.ts";
import { MemberClock } from "../world/member-clock.ts";
import { ProcessLife } from "../world/process-life.ts";
import { Actor, type Move } from "./actor.ts";
import { keyvMoves, limiterMoves, sessionMoves, storageMoves } from "./adapter-moves.ts";
import { CallHistory, describeCall, isLimited, tagsOf } from "./call-history.ts";
import { checkCalls, checkOutcomes, Rule } from "./call-rules.ts";
import { ClientNemesis } from "./client-nemesis.ts";
import { ClientNetwork } from "./client-network.ts";
import { kvMoves, typedMoves, updateBeforeSlowOne, updateMoves } from "./kv-moves.ts";
import { replaceGlobals } from "./process-globals.ts";
import { keptMoves, recipeMoves } from "./recipe-moves.ts";
import * as library from "./script/library.ts";
import { drawScript, findMismatch, runScript } from "./script/script.ts";
import { enableUsers, users } from "./users.ts";

export interface ClientSeedResult {
  readonly seed: number;
  readonly violation: Violation | undefined;
  /** The first violation of each property. */
  readonly violations: readonly Violation[];
  readonly eventLog: EventLog;
  readonly counts: Record<string, number>;
}

const programMs = 8000;
/** Time for the last fault to end, for late requests to arrive and for kept keys to be restored. */
const aftermathMs = 12_000;
const maxRunMs = 300_000;
const minTimeoutMs = 4000;

/** Flushes are rare, because other simulations test the storage. */
const memberOptions = { flushDelayMs: 60_000, flushChanges: 100_000 };
/** These members soon forget numbered writes, by snapshots, restarts after a flush and evictions. */
const forgetfulOptions = {
  flushDelayMs: 300,
  snapshotCount: 10,
  snapshotCatchupEntries: 5,
  maxSequenceTableBytes: 8000,
};
const families = [
  kvMoves,
  kvMoves,
  updateMoves,
  typedMoves,
  keyvMoves,
  storageMoves,
  sessionMoves,
  limiterMoves,
  keptMoves,
  recipeMoves,
];

/** Only the longest bursts reach this limit. */
const limits = parseLimits(
  { rates: [{ prefix: "kv/", user: "*", "writes-per-second": 100, "write-burst": 20 }] },
  "limits",
);
/** A token is valid for one second after the sweep that follows its last use. */
const tokenExpiryMs = 3100;

/**
 * Runs one seed. In every third one, the members reorder requests as etcd does. Half of them have
 * users, whose tokens expire and whose writes are limited. Two of every five are hard for numbered
 * writes: in one, the members are forgetful, and in the other, they change their release at each start.
 */
export async function runClientSeed(
  seed: number,
  { recordsEvents = false } = {},
): Promise<ClientSeedResult> {
  const world = new ClientWorld(seed, recordsEvents);
  await world.run();
  const { violations, eventLog } = world;
  return { seed, violation: violations[0], violations, eventLog, counts: world.counts() };
}

class ClientWorld {
  readonly violations: Violation[] = [];
  readonly eventLog: EventLog;
  readonly history: CallHistory;
  readonly holders = new Map<string, Turn>();
  readonly #keepsOrder: boolean;
  readonly #hasUsers: boolean;
  /** True if the members can always know the outcome of a write. */
  readonly #knowsOutcomes: boolean;
  /** A few consecutive seeds thus cover the updates and the recipes. */
  readonly #mainFamily: readonly Move[];
  readonly #random: Random;
  readonly #cluster: ScriptedCluster;
  readonly #network: ClientNetwork;
  readonly #nemesis: ClientNemesis;
  readonly #observer: Observer;
  readonly #clients: Client[] = [];
  readonly #actors: Actor[] = [];
  readonly #events: ObservedEvent[] = [];
  #logins = 0;

  readonly report = (violation: Violation): void => {
    if (this.violations.some(({ property }) => property === violation.property)) return;
    this.violations.push(violation);
    this.eventLog.note("checker", () => `${violation.property}: ${violation.text}`);
  };

  constructor(seed: number, recordsEvents: boolean) {
    const random = new Random(seed);
    const [isForgetful, isMixed] = [seed % 5 === 2, seed % 5 === 0];
    const options = isForgetful ? forgetfulOptions : memberOptions;
    const cluster = new ScriptedCluster(random.pick([1, 3, 3, 3, 3]), random.uint32(), options);
    const now = () => cluster.queue.nowMs;
    this.#keepsOrder = seed % 3 !== 0;
    this.#hasUsers = seed % 4 < 2;
    this.#knowsOutcomes = this.#keepsOrder && !isForgetful && !isMixed;
    this.#mainFamily = families[(3 * seed) % families.length] as readonly Move[];
    this.#random = random;
    this.#cluster = cluster;
    this.eventLog = new EventLog(recordsEvents, now);
    this.#observer = new Observer(this.report, new LeaseRules(this.report), now);
    this.history = new CallHistory(this.eventLog, () => ({
      atMs: now(),
      revision: this.#observer.state.lastRevision,
    }));
    this.#network = new ClientNetwork(this.#keepsOrder, cluster, random.fork());
    this.#network.flags = new Map([
      ["auth-token-ttl", "1"],
      ["max-txn-ops", "1000"],
    ]);
    if (isMixed) mixReleases(seed, cluster, this.#network);
    if (this.#hasUsers) this.#network.limits = limits;
    this.#network.onCall = (_, path) => {
      if (path.endsWith("/Authenticate") && this.#actors.length > 0) this.#logins++;
    };
    this.#network.onRefused = (client) => this.history.noteRefusal(client);
    this.#nemesis = new ClientNemesis({
      cluster,
      network: this.#network,
      eventLog: this.eventLog,
      random: random.fork(),
    });
  }

  async run(): Promise<void> {
    const cluster = this.#cluster;
    const clock = new MemberClock(cluster.queue, new ProcessLife(), {
      offsetMs: 0,
      wallOffsetMs: 0,
    });
    const holds = { count: 0 };
    const restore = replaceGlobals(clock, this.#random.fork(), this.#network.connect, holds);
    try {
      await cluster.start();
      if (this.#hasUsers) await this.#drive(enableUsers(this.#newClient("setup", {})));
      await this.#drive(this.#runScript());
      await this.#drive(this.#runPrograms());
      const order = this.#knowsOutcomes ? "always" : this.#keepsOrder ? "undisturbed" : "never";
      checkCalls(this.history.calls, this.#events, order, this.report);
      if (this.#knowsOutcomes) checkOutcomes(this.history.calls, minTimeoutMs, this.report);
      this.#checkKeptKeys();
    } finally {
      await this.#drive(this.#closeClients()).finally(() => {
        cluster.stop();
        restore();
      });
    }
    if (holds.count > 0)
      this.report({ property: "progress", text: "a closed client keeps its process alive" });
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.#cluster.queue.schedule(ms, resolve));
  }

  counts(): Record<string, number> {
    const { calls } = this.history;
    const updated = calls.flatMap(
      ({ effect, answer }) => (effect === "append" && answer?.revision) || [],
    );
    return {
      calls: calls.length,
      disturbed: calls.filter(({ isDisturbed }) => isDisturbed).length,
      failed: calls.filter(({ error, mayFail }) => error && !mayFail).length,
      combined: updated.length - new Set(updated).size,
      releases: calls.filter(({ waitsFor }) => waitsFor).length,
      clients: this.#actors.length,
      logins: this.#logins,
      limited: calls.filter(isLimited).length,
      faults: this.#nemesis.faults,
      revisions: this.#observer.state.lastRevision,
    };
  }

  /** Runs the simulation until `work` has finished. */
  async #drive(work: Promise<unknown>): Promise<void> {
    let isDone = false;
    void work
      .catch((error: Error) => this.report({ property: "exception", text: `${error.stack}` }))
      .then(() => {
        isDone = true;
      });
    await this.#cluster.pass(maxRunMs, () => {
      this.#observe();
      return isDone;
    });
    if (isDone) return;
    this.report({
      property: "progress",
      text: `calls hang: ${[...this.history.open].map(describeCall).join(", ")}`,
    });
  }

  #observe(): void {
    const { state } = this.#observer;
    const known = state.lastRevision;
    for (const machine of this.#cluster.machines) this.#observer.observe(machine);
    for (let revision = known + 1; revision <= state.lastRevision; revision++) {
      for (const event of state.changes.get(revision) ?? []) {
        this.#events.push(event);
        this.eventLog.note(
          "store",
          () => `${revision}: ${event.type} ${event.key} ${event.kv?.value ?? ""}`,
        );
      }
    }
    const failing = this.#nemesis.sweepLinks();
    if (!this.#nemesis.isClusterCalm) this.history.disturb(() => true);
    else if (failing.length > 0) this.history.disturb((client) => failing.includes(client));
  }

  async #runScript(): Promise<void> {
    const script = drawScript(this.#random, 12);
    const cold = () => this.#newClient("script", { namespace: "script/" });
    const client = cold();
    for (const [name, nextClient] of Object.entries({ warm: () => client, cold })) {
      const mismatch = findMismatch(script, await runScript(script, library, nextClient));
      if (mismatch)
        this.report({ property: Rule.sequence, text: `on a ${name} client, ${mismatch}` });
    }
    await this.#closeClients();
  }

  async #closeClients(): Promise<void> {
    await Promise.all(this.#clients.splice(0).map((client) => client.close()));
    // A failover closes its spare channels in the background.
    await this.sleep(100);
  }

  async #runPrograms(): Promise<void> {
    const random = this.#random;
    const chosen = [
      this.#mainFamily,
      ...random.shuffle([...families]).slice(0, random.between(0, 3)),
    ];
    const endMs = this.#cluster.queue.nowMs + programMs;
    this.#nemesis.start(programMs);
    await Promise.all(
      Array.from({ length: random.between(1, 3) }, () =>
        this.#runProgram(chosen, endMs, random.fork()),
      ),
    );
    await this.sleep(aftermathMs);
  }

  /** Makes single calls, pipelines and bursts, and sometimes continues on a new, cold client. */
  async #runProgram(
    chosen: readonly (readonly Move[])[],
    endMs: number,
    random: Random,
  ): Promise<void> {
    const started: Promise<unknown>[] = [];
    // Like a web server, most programs make further calls while earlier ones hang.
    const patienceMs = random.pick([300, 1000, programMs]);
    let actor = this.#newActor(random);
    while (this.#cluster.queue.nowMs < endMs) {
      if (random.chance(0.06)) actor = this.#newActor(random);
      const family = random.pick(chosen);
      const moves = random.pick([family, family, [random.pick(family)], chosen.flat()]);
      const length = random.pick(family === recipeMoves ? [1, 1, 2] : [1, 1, 1, 2, 3, 3, 5, 8, 24]);
      const gapChance = random.pick([0, 0, 0.5]);
      this.#nemesis.noteCalls(actor.name);
      for (let i = 0; i < length; i++) {
        started.push(random.pick(moves)(actor));
        if (random.chance(gapChance)) await (random.chance(0.3) || this.sleep(6 * random.float()));
      }
      if (random.chance(0.6))
        await Promise.race([Promise.all(started.slice(-length)), this.sleep(patienceMs)]);
      if (family === updateMoves && random.chance(0.1)) await updateBeforeSlowOne(actor);
      if (random.chance(0.7)) await this.sleep(random.below(600));
      if (this.#hasUsers && random.chance(0.04)) await this.sleep(tokenExpiryMs);
    }
    await Promise.all(started);
  }

  #newActor(random: Random): Actor {
    const name = `c${this.#actors.length}`;
    const client = this.#newClient(name, {
      timeoutMs: random.pick([minTimeoutMs, 10_000, 10_000]),
    });
    const actor = new Actor(name, client, random.fork(), this);
    this.#actors.push(actor);
    return actor;
  }

  #newClient(name: string, options: ClientOptions): Client {
    const all = this.#random.shuffle(this.#network.endpointsOf(name));
    const endpoints = this.#random.chance(0.15) ? all.slice(0, 1) : all;
    const login = this.#hasUsers && { auth: this.#random.pick(users) };
    // The default clock for leases would also read the real machine's uptime.
    const client = new Client({ ...options, ...login, endpoints }, { clock: systemClock });
    this.#clients.push(client);
    return client;
  }

  #checkKeptKeys(): void {
    for (const [key, wanted] of this.#actors.flatMap(({ keptTags }) => [...keptTags])) {
      const stored = tagsOf(this.#events.findLast((event) => event.key === key)?.kv?.value);
      if (stored !== wanted)
        this.report({
          property: Rule.result,
          text: `${key} ends as "${stored}" instead of "${wanted}"`,
        });
    }
  }
}

/** Each process of a member acts as the current release, as 0.5.0, or as one that takes no forwards. */
function mixReleases(seed: number, cluster: ScriptedCluster, network: ClientNetwork): void {
  const { machines, peers } = cluster;
  const releaseOf = (machine: Machine | undefined) =>
    ["current", "0.5.0", "current", "0.4.0"][
      machine ? (seed / 5 + machines.indexOf(machine) + machine.starts) % 4 : 0
    ];
  const byId = (id: bigint) => releaseOf(machines.find(({ memberId }) => memberId === id));
  network.isCurrent = (machine) => releaseOf(machine) === "current";
  peers.screensWrites = (id) => byId(id) === "current";
  peers.takesForwards = (id) => byId(id) !== "0.4.0";
}
