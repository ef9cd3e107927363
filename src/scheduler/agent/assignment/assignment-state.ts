// The states of an assignment and the transitions between them. This file performs no I/O.
//
// A state has two parts. The goal is what the planner and the agent want, and can change during any
// await. The slot is what exists on this machine, and the loop in assignment.ts moves it towards
// the goal. A single union would need a member for every pair of the two.
//
//   Goal  run, hold       → each other, stop
//         run, hold, stop → released
//         any             → gone
//
//   Slot  unknown         → running   a process is adopted or started
//         unknown         → empty     there is nothing to adopt, and nothing may start
//         running, ended  → running   the next generation takes over the cluster
//         running, ended  → unknown   that takeover fails, or an ended instance is restarted
//         running         → ended     the instance exits for good
//         running, ended  → stopping → empty → unknown (the next start begins)
//         ended           → empty     the order is deleted while the result is being stored
//
// Invariants:
//
// 1. A slot begins as `unknown`, because an earlier agent may have left a process. The claim is
//    released only when no process is alive, or another agent could run the slot a second time.
// 2. A goal never returns to `run` from `stop`, `released` or `gone`.
// 3. An outcome is stored with its instance and that instance's order, so it cannot count for a
//    later instance or generation.
// 4. The loop finishes a step before it takes the next, even if the step hangs. An abandoned start
//    could otherwise create a process after the stop. If a step outlasts the lease, the guard kills
//    the processes (see lease-watchdog.ts).

import { unreachable } from "../../../base/assert.ts";
import type { OrderRecord } from "../../shared/model/records.ts";
import type { Instance, InstanceOutcome } from "../instance/types.ts";

export interface AssignmentState {
  /** The latest version of the order. */
  readonly order: OrderRecord;
  readonly goal: Goal;
  readonly slot: Slot;
}

/** `killAtMs` is the time by which the processes must be dead, or infinite. */
type Goal =
  | { readonly kind: "run" }
  /** No process may run for now, because the agent has lost contact or is shutting down. */
  | { readonly kind: "hold"; readonly killAtMs: number }
  /** The planner has asked the instance to stop. */
  | { readonly kind: "stop"; readonly killAtMs: number }
  /** This agent has deleted the order, but has not yet seen the deletion. */
  | { readonly kind: "released" }
  /** The order was deleted, so another agent may already own the slot. */
  | { readonly kind: "gone" };

type Slot =
  | { readonly kind: "unknown" | "empty" }
  | ({ readonly kind: "running" } & Occupant)
  | ({ readonly kind: "ended"; readonly outcome: InstanceOutcome } & Occupant)
  | ({ readonly kind: "stopping"; readonly outcome?: InstanceOutcome } & Occupant);

/** An instance with the version of the order that it was created for. */
export interface Occupant {
  readonly instance: Instance;
  readonly order: OrderRecord;
}

export type AssignmentEvent =
  | { readonly type: "ordered"; readonly order: OrderRecord }
  | { readonly type: "held"; readonly killAtMs: number }
  | { readonly type: "occupied"; readonly occupant: Occupant }
  | { readonly type: "ended"; readonly outcome: InstanceOutcome }
  | { readonly type: "released" | "dropped" | "adopting" | "discarded" | "stopping" | "emptied" };

export function initialState(order: OrderRecord): AssignmentState {
  return { order, goal: goalOf(order), slot: { kind: "unknown" } };
}

/** Returns the state after `event`. An event that does not apply to the state changes nothing. */
export function transition(state: AssignmentState, event: AssignmentEvent): AssignmentState {
  const { goal, slot } = state;
  switch (event.type) {
    case "ordered":
      return { slot, order: event.order, goal: mayRunAgain(state) ? goalOf(event.order) : goal };
    case "held": {
      if (goal.kind === "released" || goal.kind === "gone") return state;
      const kind = goal.kind === "stop" ? "stop" : "hold";
      return { ...state, goal: { kind, killAtMs: event.killAtMs } };
    }
    case "released":
      // The deletion can be seen before the response arrives. No process is alive in either case.
      if (goal.kind === "gone") return { ...state, slot: { kind: "empty" } };
      return { ...state, goal: { kind: "released" } };
    case "dropped":
      return { ...state, goal: { kind: "gone" } };
    case "adopting":
      return slot.kind === "empty" ? { ...state, slot: { kind: "unknown" } } : state;
    case "occupied":
      return { ...state, slot: { kind: "running", ...event.occupant } };
    case "ended": {
      const kind = slot.kind === "stopping" ? "stopping" : "ended";
      return "instance" in slot
        ? { ...state, slot: { ...slot, kind, outcome: event.outcome } }
        : state;
    }
    case "discarded":
      return { ...state, slot: { kind: "unknown" } };
    case "stopping":
      return "instance" in slot ? { ...state, slot: { ...slot, kind: "stopping" } } : state;
    case "emptied":
      return { ...state, slot: { kind: "empty" } };
    default:
      return unreachable(event);
  }
}

/** Whether the assignment has nothing left to do. */
export function isOver({ goal, slot }: AssignmentState): boolean {
  return goal.kind === "released" || (goal.kind === "gone" && slot.kind === "empty");
}

export function mayRunAgain({ goal }: AssignmentState): boolean {
  return goal.kind === "run" || goal.kind === "hold";
}

/** Returns the time by which the processes must be dead, which is infinite without a deadline. */
export function killTimeMs({ goal }: AssignmentState): number {
  if (goal.kind === "gone") return Number.NEGATIVE_INFINITY;
  return "killAtMs" in goal ? goal.killAtMs : Number.POSITIVE_INFINITY;
}

function goalOf({ stop }: OrderRecord): Goal {
  return stop ? { kind: "stop", killAtMs: Number.POSITIVE_INFINITY } : { kind: "run" };
}
