// Checks a site from its visitors' side. A visit succeeds if the forwarder of the machine at which it
// arrives has a route to a process that is ready. The store and the agents' reports play no part.

import type { Route } from "../../src/scheduler/agent/forwarder/address-table.ts";
import type { Violation } from "../checkers/history.ts";
import type { SimMachine } from "./sim-machine.ts";

export const visitedSite = "visited";

/** The forwarder holds a request for this long while no instance is ready. */
const maxWaitMs = 10_000;

export class Visitors {
  readonly #machines: readonly SimMachine[];
  /** When each machine last answered, or was unable to learn where the site has moved. */
  readonly #waitingSinceMs = new Map<SimMachine, number>();
  /** The route tables that have answered. A new agent cannot know a record that has already expired. */
  readonly #informed = new WeakSet<SimMachine["routes"]>();

  constructor(machines: readonly SimMachine[]) {
    this.#machines = machines;
  }

  /** Visits every machine. One must answer at once, and each one that is in contact within the wait. */
  visit(nowMs: number): Violation | undefined {
    const property = "the site keeps serving";
    const failing = this.#machines.filter(
      ({ routes }) => ![...routes.values()].some((route) => this.#answers(route)),
    );
    if (failing.length === this.#machines.length) return { property, text: "no machine answers" };
    for (const machine of this.#machines) {
      if (!failing.includes(machine)) this.#informed.add(machine.routes);
      const mustAnswer = machine.isInContact && this.#informed.has(machine.routes);
      if (!failing.includes(machine) || !mustAnswer) this.#waitingSinceMs.set(machine, nowMs);
      else if (nowMs > (this.#waitingSinceMs.get(machine) ?? 0) + maxWaitMs)
        return { property, text: `${machine.name} has no route to a process that is ready` };
    }
    return undefined;
  }

  #answers({ agent, worker, record }: Route): boolean {
    if (worker !== visitedSite || record?.state !== "ready") return false;
    const living = this.#machines.find(({ name }) => name === agent)?.processes.living ?? [];
    return living.some(({ ports, isReady }) => isReady && ports?.http === record.port);
  }
}
