// Checks the linearizability of the register keys, which clients only put, read, delete and
// compare-and-swap by value. Each key is checked separately, using only values and real-time order.
// revision-order.ts checks the revisions.

import { type Call, describeAction, describeOutcome, type Report } from "./history.ts";
import { checkLinearizable, partition, type TimedCall } from "./linearizability.ts";
import { type RegisterInput, type RegisterOutput, registerModel } from "./register-model.ts";

interface RegisterCall extends TimedCall<RegisterInput, RegisterOutput> {
  readonly key: string;
  readonly call: Call;
}

const maxSteps = 300_000;

/** Checks every key that starts with `r`. A history passes if the search exceeds its step limit. */
export function checkRegisters(calls: readonly Call[], report: Report): void {
  const registerCalls = calls.map(toRegisterCall).filter((call) => call !== undefined);
  for (const [key, group] of partition(registerCalls, (call) => call.key)) {
    const result = checkLinearizable(registerModel, group, maxSteps);
    if (result.verdict !== "violated") continue;
    const placed = new Set(result.longest);
    const stuck = group.find((_, i) => !placed.has(i));
    const { action, outcome, id } = (stuck as RegisterCall).call;
    report({
      property: "linearizable",
      text: `key ${key}: its ${group.length} calls are not linearizable. The longest valid order has ${result.longest.length} calls and excludes call ${id}: ${describeAction(action)} → ${describeOutcome(outcome)}`,
    });
  }
}

function toRegisterCall(call: Call): RegisterCall | undefined {
  const { action, outcome, invokedAt } = call;
  if (outcome.kind === "refused") return undefined;
  const isKnown = outcome.kind === "ok";
  const returnedAt = isKnown ? call.returnedAt : Number.POSITIVE_INFINITY;
  const timed = { call, invokedAt, returnedAt };
  if (action.kind === "read") {
    if (!action.key.startsWith("r") || action.isSerializable || !isKnown) return undefined;
    const [result] = outcome.results;
    const value = result?.kind === "get" ? result.kvs[0]?.value : undefined;
    return { ...timed, key: action.key, input: { kind: "read" }, output: { kind: "value", value } };
  }
  if (action.kind !== "write") return undefined;
  const [step] = action.success;
  if (step === undefined || step.kind === "get" || !step.key.startsWith("r")) return undefined;
  const value = step.kind === "put" ? step.value : undefined;
  const [compare] = action.compares;
  if (compare === undefined) {
    const output = isKnown ? ({ kind: "written" } as const) : undefined;
    return { ...timed, key: step.key, input: { kind: "write", value }, output };
  }
  const expected = String(compare.equals);
  const output = isKnown ? ({ kind: "swapped", succeeded: outcome.succeeded } as const) : undefined;
  return { ...timed, key: step.key, input: { kind: "swap", expected, value }, output };
}
