// The part of a cluster simulation that damages files and judges the repairs.

import type { Random } from "../../src/base/random.ts";
import type { Message } from "../../src/store/raft/message.ts";
import type { Violation } from "../checkers/history.ts";
import type { ClientWorld } from "../clients.ts";
import type { Machine, MachineOptions } from "../machine.ts";
import type { NemesisWorld } from "../nemesis.ts";
import type { Observer } from "../observer.ts";
import { AvailabilityCheck, type AvailabilityDependencies } from "./availability.ts";
import { type Outlook, outlooks } from "./copy-ledger.ts";
import { DamageNemesis, type Scenario } from "./damage-nemesis.ts";
import { RepairOracle } from "./repair-oracle.ts";

export interface RepairRunOptions {
  /** Restricts the damage to these scenarios. */
  readonly scenarios?: readonly Scenario[];
  /** The most lenient outlook that damage may lead to. By default, the seed chooses it. */
  readonly limit?: Outlook;
  /** Whether a minority stays away for a while after the faults. By default, the seed chooses that. */
  readonly checksAvailability?: boolean;
  /** Replaces the setting that the seed chooses. */
  readonly absentVoterTimeoutMs?: number;
}

type RepairWorld = NemesisWorld & ClientWorld & { readonly observer: Observer };

const scrubTimeoutMs = 5000;
const scrubPollMs = 20;

export class RepairRun {
  /** True once the cluster has lost data in a way that the oracle permits. */
  hasDiverged = false;
  readonly #machines: readonly Machine[];
  readonly #oracle: RepairOracle;
  readonly #nemesis: DamageNemesis;
  readonly #world: RepairWorld;
  readonly #random: Random;
  readonly #checksAvailability: boolean;
  #availability: AvailabilityCheck | undefined;
  #isWaiting = false;
  #rebuilds = 0;

  constructor(options: RepairRunOptions, world: RepairWorld, random: Random) {
    const voters = (): bigint[] =>
      world.observer.members
        .filter(({ ID, isLearner }) => !isLearner && !world.changes.mayBeRemoved.has(ID))
        .map(({ ID }) => ID);
    // A single member, which has one spare machine beside it, is never required to heal.
    const strictest = world.machines.length > 2 ? "heals" : "mayWait";
    const limit = random.chance(0.6) ? strictest : random.pick(outlooks);
    this.#machines = world.machines;
    this.#oracle = new RepairOracle({ ...world, voters }, options.limit ?? limit);
    this.#nemesis = new DamageNemesis(world, this.#oracle, random, options.scenarios);
    this.#world = world;
    this.#random = random.fork();
    this.#checksAvailability = options.checksAvailability ?? this.#random.chance(0.6);
  }

  /** Runs an `AvailabilityCheck` if the membership is still the initial one. `heal` ends all faults. */
  async checkAvailability(
    options: MachineOptions,
    { heal, ...run }: Pick<AvailabilityDependencies, "pass" | "report"> & { heal(): void },
  ): Promise<void> {
    const world = this.#world;
    const voters = world.machines.slice(0, -1);
    const { isBusy, mayBeRemoved } = world.changes;
    const isInitial = world.observer.members.length === voters.length && mayBeRemoved.size === 0;
    if (!this.#checksAvailability || !isInitial || isBusy || voters.length < 3) return;
    if (!voters.every(({ hasData }) => hasData)) return;
    const parts = { world, oracle: this.#oracle, nemesis: this.#nemesis, random: this.#random };
    this.#availability = new AvailabilityCheck(options, { ...parts, ...run });
    await this.#availability.run(voters, heal);
  }

  heal(): void {
    this.#nemesis.heal();
  }

  noteMessage(message: Message): void {
    this.#oracle.noteMessage(message);
    this.#nemesis.noteMessage(message);
  }

  noteWarning(machine: Machine, line: string): void {
    if (line.includes("this member continues without")) this.#oracle.noteAssumption(machine);
    if (line.includes("rebuilt the database")) this.#rebuilds++;
    if (line.includes("no voter has an entry after")) this.#oracle.ledger.hasWarned = true;
  }

  excuses(violation: Violation): boolean {
    if (!this.#oracle.excuses(violation)) return false;
    if (["progress", "availability"].includes(violation.property)) this.#isWaiting = true;
    else this.hasDiverged = true;
    return true;
  }

  /**
   * Resolves to the reason why a running member is not whole, or to an empty string. A scrub is
   * requested only after the oracle is satisfied, so the member must find the damage unprompted.
   */
  async findDamage(machine: Machine, pass: (ms: number) => Promise<void>): Promise<string> {
    const damage = this.#oracle.findDamage(machine);
    if (damage) return damage;
    let outcome: string | undefined;
    machine.replica?.scrub().then(
      ({ findings }) => {
        outcome = findings.join();
      },
      (error: Error) => {
        outcome = error.message;
      },
    );
    for (let ms = 0; outcome === undefined && ms < scrubTimeoutMs; ms += scrubPollMs)
      await pass(scrubPollMs);
    return outcome === "" ? "" : `the scrub of ${machine.name} failed: ${outcome ?? "timeout"}`;
  }

  counts(): Record<string, number> {
    const statuses = this.#machines.flatMap(({ repairStatuses }) => repairStatuses);
    return {
      ...this.#nemesis.counts,
      ...this.#availability?.counts,
      rebuilds: this.#rebuilds,
      assumptions: statuses.reduce((sum, { assumptions }) => sum + assumptions, 0),
      "repaired.log": statuses.reduce((sum, { repaired }) => sum + repaired.log, 0),
      "repaired.database": statuses.reduce((sum, { repaired }) => sum + repaired.database, 0),
      [`outlook.${this.#oracle.ledger.outlook}`]: 1,
      waited: Number(this.#isWaiting),
      "waited.rivalEntries": Number(
        this.#isWaiting && this.#oracle.ledger.isBlockedByRivalEntries(),
      ),
      diverged: Number(this.hasDiverged),
    };
  }
}
