// Delays the launch of a program while its host forbids it, for example because its data is missing.

import type { AutoResetEvent } from "../../../base/async/wakeup.ts";
import { errorText } from "../../../base/error-text.ts";
import { toMessage } from "../../shared/model/describe.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import type { InstanceFacts, InstanceHost } from "./types.ts";

export interface PermissionDependencies {
  readonly host: InstanceHost;
  /** Is set when the instance is asked to stop or to restart. */
  readonly interrupt: AutoResetEvent;
  readonly isWanted: () => boolean;
  readonly report: (facts: Partial<InstanceFacts>) => void;
}

const retryMs = 1_000;

/**
 * Resolves when the program may start. A service waits without using up its restarts. A job rejects
 * instead, because its caller is waiting for a result. An interruption rejects at once, since the
 * host's check may itself be waiting for this instance to stop.
 */
export async function awaitPermission(
  kind: WorkerSpec["kind"],
  { host, interrupt, isWanted, report }: PermissionDependencies,
): Promise<void> {
  let isBlocked = false;
  try {
    while (isWanted() && !host.detached.aborted) {
      let outcome: { readonly problem?: string } | undefined;
      const check = host.prepareStart?.();
      if (!check) return;
      const settle = (result: typeof outcome) => {
        outcome = result;
        interrupt.set();
      };
      check.then(
        () => settle({}),
        (error) => settle({ problem: errorText(error) }),
      );
      await interrupt.wait();
      if (!outcome) break;
      if (outcome.problem === undefined) return;
      if (kind === "job") throw new Error(outcome.problem);
      isBlocked = true;
      report({ isBlocked, message: toMessage(outcome.problem) });
      if (isWanted()) await interrupt.wait(retryMs);
    }
    throw new Error("was stopped before it could start");
  } finally {
    if (isBlocked) report({ isBlocked: undefined, message: "" });
  }
}
