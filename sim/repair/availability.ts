// Checks that a cluster serves wherever etcd would. The faults end, but a minority of the members stays
// away. The others must then serve within a bound, and again after each of several events that etcd
// takes in its stride. Only a member whose files give a reason to wait for the absent ones is excused.

import type { Random } from "../../src/base/random.ts";
import type { Report } from "../checkers/history.ts";
import { Caller, type ClientWorld } from "../clients.ts";
import type { Machine, MachineOptions } from "../machine.ts";
import type { NemesisWorld } from "../nemesis.ts";
import type { DamageNemesis } from "./damage-nemesis.ts";
import { applyDamage, takeBackup } from "./file-damage.ts";
import { memberFolder } from "./read-holdings.ts";
import type { RepairOracle } from "./repair-oracle.ts";

export interface AvailabilityDependencies {
  readonly world: NemesisWorld & ClientWorld;
  readonly oracle: RepairOracle;
  readonly nemesis: DamageNemesis;
  readonly random: Random;
  readonly report: Report;
  /** Runs the simulation. Resolves to false once the run has failed. */
  pass(ms: number): Promise<boolean>;
}

const events = ["powerCut", "move", "damage", "restart"] as const;
const eventsPerRun = 2;
const probeIntervalMs = 300;
/** The bound, in election timeouts. It allows for several split votes and a repair. */
const boundTimeouts = 14;

export class AvailabilityCheck {
  readonly counts: Record<string, number> = {};
  readonly #options: MachineOptions;
  readonly #dependencies: AvailabilityDependencies;
  #present: Machine[] = [];
  #probes = 0;

  constructor(options: MachineOptions, dependencies: AvailabilityDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
  }

  /** `voters` must be the whole membership. `heal` ends all other faults. */
  async run(voters: readonly Machine[], heal: () => void): Promise<void> {
    const { world, oracle, random } = this.#dependencies;
    const rank = (one: Machine) => 2 * Number(oracle.isFit(one)) + Number(one.state !== "down");
    const ranked = random.shuffle([...voters]).sort((a, b) => rank(a) - rank(b));
    const away = ranked.slice(0, voters.length >> 1);
    this.#present = ranked.slice(away.length);
    world.eventLog.note("world", () => `keeps ${away.map(({ name }) => name).join(" and ")} away`);
    // All members may go down together, which leaves no record of the absent voters.
    for (const machine of random.chance(0.3) ? voters : away) machine.crash(true);
    for (const machine of away) machine.isAway = true;
    heal();
    let isServing = await this.#expectService("the faults", true);
    for (const event of random.shuffle([...events]).slice(0, eventsPerRun)) {
      // The leader needs a moment to record the absence.
      isServing &&= await this.#dependencies.pass(3 * this.#options.electionTimeoutMs);
      if (isServing) isServing = await this.#play(event);
    }
    for (const machine of away) machine.isAway = false;
  }

  async #play(event: (typeof events)[number]): Promise<boolean> {
    const { world, nemesis, random, pass } = this.#dependencies;
    const one = random.pick(this.#present);
    world.eventLog.note("world", () => `event: ${event}`);
    if (event === "powerCut") {
      one.disk.writesUntilCrash = random.between(1, 4);
      for (let ms = 0; one.state !== "down" && ms < 1000; ms += 20) {
        this.#probe(() => {});
        await pass(20);
      }
      one.crash(true);
      if (random.chance(0.5)) for (const other of this.#present) other.crash(true);
    } else if (event === "damage") nemesis.damageDatabases(this.#present);
    else {
      void one.close();
      for (let ms = 0; one.state !== "down" && ms < 10_000; ms += 100) await pass(100);
      const copy = { target: "directory", method: "putBack", path: memberFolder } as const;
      if (event === "move") applyDamage(one.disk, { ...copy, backup: takeBackup(one.disk) });
    }
    return this.#expectService(`the event "${event}"`, event === "move");
  }

  /** If `mayAssume`, the evidence can be ambiguous, and the members may wait for their timeout. */
  async #expectService(after: string, mayAssume: boolean): Promise<boolean> {
    const { world, oracle, report, pass } = this.#dependencies;
    const { electionTimeoutMs, absentVoterTimeoutMs = 0 } = this.#options;
    const boundMs = boundTimeouts * electionTimeoutMs + (mayAssume ? absentVoterTimeoutMs : 0);
    const assumptions = () =>
      this.#present
        .flatMap((one) => one.repairStatuses)
        .reduce((sum, one) => sum + one.assumptions, 0);
    const [before, areFit] = [assumptions(), this.#present.every((one) => oracle.isFit(one))];
    let isServed = false;
    for (const endMs = world.queue.nowMs + boundMs; !isServed && world.queue.nowMs < endMs; ) {
      for (const machine of this.#present) machine.start();
      this.#probe(() => {
        isServed = true;
      });
      if (!(await pass(probeIntervalMs))) return false;
    }
    const isInDoubt = this.#present.some((one) => oracle.isInDoubt(one));
    const mayWait = mayAssume && isInDoubt && absentVoterTimeoutMs === 0;
    const mayBeWiped = this.#present.some((one) => oracle.isUnconfirmedFounder(one));
    const isExcused = !areFit || mayWait || mayBeWiped || !oracle.canHeal(this.#present);
    const outcome = isServed ? "served" : isExcused ? "excused" : "failed";
    this.counts[`availability.${outcome}`] = (this.counts[`availability.${outcome}`] ?? 0) + 1;
    const fail = (text: string) =>
      report({ property: "availability", text: `${text} after ${after}` });
    if (outcome === "failed") fail(`a sound majority has served no write for ${boundMs} ms`);
    else if (!mayAssume && assumptions() > before)
      fail("a member has waited for a voter that was already away");
    return isServed;
  }

  #probe(onServed: () => void): void {
    const { world, random } = this.#dependencies;
    const caller = new Caller(
      `probe${this.#probes++}`,
      { ...world, machines: this.#present },
      random,
    );
    const put = { kind: "put", key: `a${this.#probes}`, value: "v", lease: 0n } as const;
    caller.call({ kind: "write", compares: [], success: [put], failure: [] }, ({ kind }) => {
      if (kind === "ok") onServed();
    });
  }
}
