// Limits how long a job waits for its environment, such as a secret whose key is missing. The limit
// of a run (instance/time-limit.ts) cannot do that, because it begins only with the first start.

import { errorText } from "../../base/error-text.ts";
import { describeMs } from "../instance/describe.ts";
import type { OrderRecord } from "../model/records.ts";
import { EnvironmentError } from "./environment.ts";

export class EnvironmentWait {
  #began: { readonly generation: number; readonly atMs: number } | undefined;

  /** Returns the job's final message once the failures have lasted for its whole time limit. */
  noteFailure(
    { generation, spec }: OrderRecord,
    error: unknown,
    nowMs: number,
  ): string | undefined {
    if (this.#began?.generation !== generation) this.#began = { generation, atMs: nowMs };
    const { timeLimitMs = Number.POSITIVE_INFINITY } = spec;
    if (nowMs - this.#began.atMs < timeLimitMs) return undefined;
    const why = error instanceof EnvironmentError ? error.problem : errorText(error);
    return `did not start within its time limit of ${describeMs(timeLimitMs)}: ${why}`;
  }

  end(): void {
    this.#began = undefined;
  }
}
