// Asks a cluster's primary process to replace its processes with those of a new generation, and
// waits for the result.
//
// The request is repeated until the reload has ended, because the primary may be reconnecting to a
// restarted agent. Repeating it is harmless: the primary acts on each id once, and it skips the
// processes that already run the generation.

import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import type { CommandOptions } from "../../../io/process/processes.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import type { Ports } from "../../shared/model/ports.ts";
import type { Program, ReloadReport } from "../../shared/protocols/worker-messages.ts";
import { commandOf } from "./launch.ts";
import { processRulesOf } from "./primary.ts";
import type { RunRecord } from "./run-record.ts";
import type { InstanceFacts, InstanceHost, InstanceOptions } from "./types.ts";

export type ReloadResult =
  | { readonly state: "done" | "cancelled" }
  /** The primary does not answer, so the instance has to be restarted instead. */
  | { readonly state: "unanswered" }
  | { readonly state: "failed"; readonly message: string };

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
      const message = `the reload failed and the old processes keep running: ${problem}`;
      if (attempt === maxAttempts) return { state: "failed", message };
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

export function programOf(
  { spec, generation }: InstanceOptions,
  { environment, directory }: Omit<CommandOptions, "command">,
  ports: Ports | undefined,
): Program {
  const command = commandOf(spec, [], ports);
  return { generation, rules: processRulesOf(spec), command, environment, directory };
}

/**
 * Returns the run's record after a reload. If a probe decides about readiness, the run has to pass
 * it again, because its earlier results came from the old processes.
 */
export function reloadedRecord(
  { readySince: _, ...record }: RunRecord,
  { spec, generation }: InstanceOptions,
  { readySince }: InstanceFacts,
): RunRecord {
  const probes = [spec.checks.start, spec.checks.ready].flatMap((check) => check?.probe ?? []);
  // A "ready" message is sent only once, so the run would wait for it forever.
  const isProbed = probes.length > 0 && !probes.some((probe) => "message" in probe);
  const staysReady = readySince !== undefined && !isProbed;
  return { ...record, generation, isReloading: false, ...(staysReady && { readySince }) };
}
