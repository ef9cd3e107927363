// Visits every state of a scenario, breadth first, so that a counterexample is as short as possible.

import { Cluster, Slot, type State, type StepListener } from "./cluster.ts";
import { FairRun } from "./fair-run.ts";
import type { Core } from "./load-core.ts";
import { obligationsOf } from "./promise.ts";
import type { Scenario } from "./scenario.ts";
import { describePath } from "./trace.ts";
import { TupleTable } from "./tuple-table.ts";

export interface Exploration {
  readonly states: number;
  /** Number of states between rounds, from which availability was checked. */
  readonly quietStates: number;
  /** Number of distinct inputs that the real core has processed. */
  readonly coreRuns: number;
  /** Set if the search has stopped early. The trace leads to the violation. */
  readonly failure: { readonly violation: string; readonly trace: readonly string[] } | undefined;
}

/** A search that outgrows `maxStates` throws, so a success always covers the whole scenario. */
export function explore(scenario: Scenario, core: Core, maxStates = 60_000_000): Exploration {
  const cluster = new Cluster(scenario, core);
  const fairRun = new FairRun(cluster.space);
  const states = new TupleTable(cluster.width);
  let parents = new Int32Array(1024);
  let violation: string | undefined;
  let current = 0;
  let quietStates = 0;
  const onStep: StepListener = (next) => {
    if (typeof next === "string") violation ??= next;
    else if (states.size === states.add(next)) {
      if (states.size > parents.length) parents = doubled(parents);
      parents[states.size - 1] = current;
    }
  };
  onStep(cluster.open(), "act", 0, 0);
  const state = new Int32Array(cluster.width);
  for (; current < states.size && !violation; current++) {
    states.read(current, state);
    // The fair run loses the delayed messages, so a state with one adds nothing.
    if (state[Slot.queue] === 0 && !state[Slot.delayed]) {
      quietStates++;
      for (const one of obligationsOf(cluster.views(state), cluster.history(state), scenario))
        violation ??= fairRun.check(state, one);
    }
    if (!violation) cluster.expand(state, onStep);
    if (states.size > maxStates)
      throw new Error(
        `Cannot explore "${scenario.name}": it has more than ${maxStates} states. Lower its bounds.`,
      );
  }
  const counts = { states: states.size, quietStates, coreRuns: cluster.space.transitionCount };
  if (!violation) return { ...counts, failure: undefined };
  const path = current === 0 ? [] : pathTo(current - 1, states, parents, cluster.width);
  return { ...counts, failure: { violation, trace: describePath(cluster, path, violation) } };
}

function pathTo(last: number, states: TupleTable, parents: Int32Array, width: number): State[] {
  const path: State[] = [];
  for (let id = last; ; id = parents[id] as number) {
    const state = new Int32Array(width);
    states.read(id, state);
    path.unshift(state);
    if (id === 0) return path;
  }
}

function doubled(values: Int32Array): Int32Array<ArrayBuffer> {
  const larger = new Int32Array(2 * values.length);
  larger.set(values);
  return larger;
}
