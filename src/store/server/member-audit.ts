// Connects a member's audit log to the destination that --audit-log names.

import { errorText } from "../../base/error-text.ts";
import type { Logger } from "../../base/log/logger.ts";
import { FileSink } from "../../io/log/file-sink.ts";
import { type LogOutput, stallMs } from "../../io/log/log-output.ts";
import { LogOutputs } from "../../io/log/log-outputs.ts";
import { writeRest } from "../../io/log/process-outputs.ts";
import { RetryingFile } from "../../io/log/retrying-file.ts";
import type { Clock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import { AuditLog } from "../api/audit/audit-log.ts";
import { ConfigError } from "../config/config-error.ts";
import type { AuditSettings } from "../config/log-settings.ts";

export class MemberAudit {
  readonly log: AuditLog;
  readonly #settings: AuditSettings;
  readonly #logger: Logger;
  readonly #clock: Clock;
  readonly #outputs: LogOutputs;
  #file: { readonly sink: RetryingFile; readonly output: LogOutput } | undefined;

  constructor(settings: AuditSettings, member: string, log: Logger, clock: Clock) {
    this.#settings = settings;
    this.#logger = log.named("api/audit");
    this.#clock = clock;
    this.log = new AuditLog({ member }, { clock, log: this.#logger });
    if (log.outputs instanceof LogOutputs) {
      this.#outputs = log.outputs;
    } else {
      // An embedded member has its program's logger.
      this.#outputs = new LogOutputs(clock, { write: (text) => this.#logger.error(text.trim()) });
      this.#outputs.log = this.#logger;
    }
  }

  /**
   * Throws a ConfigError for a path that cannot be opened. A full or hung disk does not stop the
   * start, and the records then wait in the queue.
   */
  async open(): Promise<void> {
    const { output: path, rotation } = this.#settings;
    if (path === "stdout" || path === "stderr") return this.log.start(this.#stream(path));
    const onFailure = (error: unknown) =>
      this.#logger.error(`cannot write the audit log ${path}; its records wait in memory`, {
        error: errorText(error),
      });
    const sink = new RetryingFile({ path, rotation }, { clock: this.#clock, onFailure });
    const opening = sink.open().catch((error: NodeJS.ErrnoException) => {
      if (error.code === "ENOSPC" || error.code === "EDQUOT") return;
      throw new ConfigError(`cannot open ${path} for --audit-log: ${errorText(error)}`, {
        hint: "Name a file that this user may write, or stdout.",
      });
    });
    await waitAtMost(this.#clock, stallMs, opening);
    this.#file = { sink, output: this.#outputs.add(path, sink, opening) };
    this.log.start(this.#file.output);
    if (this.#outputs !== this.#logger.outputs) process.on("exit", this.#onExit);
  }

  async close(): Promise<void> {
    const file = this.#file;
    process.off("exit", this.#onExit);
    file?.sink.stop();
    await this.log.close();
    void file?.output.whenIdle().then(() => {
      file.sink.close();
      this.#outputs.remove(file.output);
    });
  }

  /** Saves the last records of an embedded member whose program exits without closing it. */
  readonly #onExit = (exitCode: number): void => {
    const output = this.#file?.output;
    if (output === undefined || output.state.stalledMs > 0) return;
    const isComplete = exitCode === 0 && !output.isBusy;
    output.hold();
    this.log.stop(isComplete);
    writeRest(output);
  };

  /** The process has only the queue of stderr if both streams lead to the same destination. */
  #stream(name: "stdout" | "stderr"): LogOutput {
    const find = (wanted: string) => this.#outputs.all.find((output) => output.name === wanted);
    const shared = find(name) ?? find("stderr");
    return shared ?? this.#outputs.add(name, new FileSink(name === "stdout" ? 1 : 2));
  }
}
