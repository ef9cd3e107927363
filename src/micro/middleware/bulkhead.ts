// Keeps one endpoint from taking everything: so many calls of it at a time, some more wait for their turn, the rest is refused.

import { Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Call } from "../call/call.ts";
import { abortReason } from "../call/call-time.ts";
import { type Middleware, untilEnded } from "../call/middleware.ts";
import { PartRules } from "../part-rules.ts";

export interface BulkheadOptions {
  /** Calls of one endpoint at a time. Default 10. */
  readonly running?: number;
  /** Calls that wait. More fail with RESOURCE_EXHAUSTED. Default 100. */
  readonly queued?: number;
}

interface Compartment {
  running: number;
  /** What lets each of them in, the first one first. Who gives up leaves its place to others. */
  readonly waiting: Set<() => void>;
}

const rules = new PartRules<BulkheadOptions>("bulkhead", {
  running: Kind.number,
  queued: Kind.number,
});

/** For a client or a server; each endpoint has a bulkhead of its own. A call that waits gives up with its signal. */
export function bulkhead(options: BulkheadOptions = {}): Middleware {
  const { running = 10, queued = 100 } = rules.read(options);
  const compartments = new Map<string, Compartment>();

  const leave = (name: string, compartment: Compartment) => {
    compartment.running--;
    const [enter] = compartment.waiting;
    if (enter !== undefined) enter();
    else if (compartment.running === 0) compartments.delete(name);
  };

  return async (call, next) => {
    const name = `${call.service}/${call.endpoint}`;
    let compartment = compartments.get(name);
    if (compartment === undefined) {
      compartment = { running: 0, waiting: new Set() };
      compartments.set(name, compartment);
    }
    const entered = compartment;
    if (entered.running < running) entered.running++;
    else if (entered.waiting.size < queued) await turn(entered, call);
    else throw tooMany(name);
    return untilEnded(call, next, () => leave(name, entered));
  };
}

/** Resolves when the call may go on, and is counted. */
function turn(compartment: Compartment, call: Call): Promise<void> {
  return new Promise((resolve, reject) => {
    const onAbort = () => {
      compartment.waiting.delete(enter);
      reject(abortReason(call.signal));
    };
    const enter = () => {
      compartment.waiting.delete(enter);
      call.signal.removeEventListener("abort", onAbort);
      compartment.running++;
      resolve();
    };
    if (call.signal.aborted) return onAbort();
    compartment.waiting.add(enter);
    call.signal.addEventListener("abort", onAbort, { once: true });
  });
}

function tooMany(name: string): StatusError {
  const text = `Too many calls of ${name} are under way here: try again later`;
  return new StatusError(Status.RESOURCE_EXHAUSTED, text);
}
