// Asks a cluster's primary process to replace its processes with those of a new generation, and
// waits for the result.
//
// The request is repeated until the reload has ended, because the primary may be reconnecting to a
// restarted agent. Repeating it is harmless: the primary acts on each id once, and it skips the
// processes that already run the generation.

import { AutoResetEvent } from "../../base/async/auto-reset-event.ts";
import type { Clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import type { InstanceHost, Program, ReloadReport } from "./types.ts";

export type ReloadResult =
  | { readonly state: "done" | "cancelled" }
  /** The primary does not answer, so the instance has to be restarted instead. */
  | { readonly state: "unanswered" }
  | { readonly state: "failed"; readonly problem: string };

const maxAttempts = 3;
const repeatMs = 1_000;
/** The primary reconnects to a restarted agent within five seconds. */
const maxUnanswered = 15;

export class ClusterReload {
  readonly #program: Program;
  readonly #host: Pick<InstanceHost, "send">;
  readonly #clock: Clock;
  readonly #cancel = new AbortController();
  readonly #over: AutoResetEvent;
  #id = "";
  #report: ReloadReport | undefined;
  #unanswered = 0;

  constructor(program: Program, host: Pick<InstanceHost, "send">, clock: Clock) {
    this.#program = program;
    this.#host = host;
    this.#clock = clock;
    this.#over = new AutoResetEvent(clock, this.#cancel.signal);
  }

  async run(): Promise<ReloadResult> {
    const { signal } = this.#cancel;
    for (let attempt = 1; ; attempt++) {
      this.#id = `${this.#program.generation}/${attempt}`;
      this.#report = undefined;
      while (!signal.aborted && !this.#result()) {
        if (this.#unanswered++ >= maxUnanswered) return { state: "unanswered" };
        this.#host.send({ type: "reload", id: this.#id, program: this.#program });
        await this.#over.wait(repeatMs);
      }
      if (signal.aborted) return { state: "cancelled" };
      const problem = this.#result()?.problem;
      if (problem === undefined) return { state: "done" };
      if (attempt === maxAttempts) return { state: "failed", problem };
      await delay(this.#clock, repeatMs, signal);
    }
  }

  receive(report: ReloadReport): void {
    if (report.id !== this.#id) return;
    this.#unanswered = 0;
    this.#report = report;
    if (report.isOver) this.#over.set();
  }

  cancel(): void {
    this.#cancel.abort();
  }

  #result(): ReloadReport | undefined {
    return this.#report?.isOver ? this.#report : undefined;
  }
}
