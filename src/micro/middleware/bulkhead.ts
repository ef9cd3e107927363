// Bulkhead middleware. It limits the concurrent calls of each endpoint, queues a bounded number of
// further calls and rejects the rest.

import { Kind } from "../../base/options/option-rules.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Call } from "../call/call.ts";
import { abortReason } from "../call/call-deadline.ts";
import { type Middleware, untilEnded } from "../call/middleware.ts";
import { ComponentRules } from "../component-rules.ts";

/** The concurrency and queue limits of `bulkhead`. */
export interface BulkheadOptions {
  /** Maximum number of concurrent calls per endpoint. Default 10. */
  readonly running?: number;
  /**
   * Maximum number of queued calls per endpoint. Further calls fail with RESOURCE_EXHAUSTED.
   * Default 100.
   */
  readonly queued?: number;
}

interface Compartment {
  running: number;
  /**
   * Callbacks that admit the queued calls, in FIFO order. A cancelled call removes its own entry.
   */
  readonly waiting: Set<() => void>;
}

const rules = new ComponentRules<BulkheadOptions>("bulkhead", {
  running: Kind.number,
  queued: Kind.number,
});

/**
 * Returns client or server middleware that limits the concurrency of each endpoint separately. A
 * queued call fails when its signal aborts.
 */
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
    else if (entered.waiting.size < queued) await waitForSlot(entered, call);
    else throw tooMany(name);
    return untilEnded(call, next, () => leave(name, entered));
  };
}

/** Queues the call. Resolves when it has been admitted and counted as running. */
function waitForSlot(compartment: Compartment, call: Call): Promise<void> {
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
  const text = `Too many calls of ${name} are in flight: try again later`;
  return new StatusError(Status.RESOURCE_EXHAUSTED, text);
}
