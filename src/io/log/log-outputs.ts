// The log outputs of one process. This class reports an output that stalls, fails or recovers, and
// waits for the last lines before the process exits.

import {
  type BlockingCalls,
  type Logger,
  type LogOutputState,
  silentLogger,
} from "../../base/log/logger.ts";
import type { Clock } from "../time/clock.ts";
import { waitAtMost } from "../time/delay.ts";
import { LogOutput, type LogSink, stallMs } from "./log-output.ts";

/** Longest wait for an output that is slow but still makes progress. */
const maxFlushMs = 3000;
const flushPollMs = 100;

export class LogOutputs {
  /** Receives the reports about outputs. */
  log: Logger = silentLogger;
  watchdog: BlockingCalls | undefined;
  readonly all: LogOutput[] = [];
  readonly #clock: Clock;
  readonly #stderr: { write(text: string): unknown };

  /** Failed writes are reported on `stderr`. */
  constructor(clock: Clock, stderr: { write(text: string): unknown }) {
    this.#clock = clock;
    this.#stderr = stderr;
  }

  add(name: string, sink: LogSink, opening?: Promise<void>): LogOutput {
    const output = new LogOutput(
      { name, sink, ...(opening && { opening }) },
      {
        clock: this.#clock,
        onStall: () =>
          this.log.error(`the log output ${name} is stalled; check its disk or its reader`, {
            output: name,
          }),
        onRecovery: (lines) =>
          this.log.warn(`the log output ${name} has recovered; ${lines} lines were dropped`, {
            output: name,
            "dropped-lines": lines,
          }),
        onFailure: (error) =>
          this.#stderr.write(`cannot write to the log file ${name}: ${String(error)}\n`),
      },
    );
    this.all.push(output);
    return output;
  }

  remove(output: LogOutput): void {
    if (this.all.includes(output)) this.all.splice(this.all.indexOf(output), 1);
  }

  states(): LogOutputState[] {
    return this.all.map((output) => output.state);
  }

  /** Resolves when every output has written its lines or is stalled. */
  async flush(): Promise<void> {
    const endMs = this.#clock.now() + maxFlushMs;
    while (this.#clock.now() < endMs) {
      // The margin lets a stall be reported on the other outputs first.
      const busy = this.all.find(
        (one) => one.isBusy && one.state.stalledMs < stallMs + flushPollMs,
      );
      if (busy === undefined) return;
      await waitAtMost(this.#clock, flushPollMs, busy.whenIdle());
    }
  }
}
