// Connects a member's audit log to the destination that --audit-log names.

import { errorText } from "../../base/error-text.ts";
import type { Logger } from "../../base/log/logger.ts";
import { FileSink } from "../../io/log/file-sink.ts";
import { type LogOutput, stallMs } from "../../io/log/log-output.ts";
import { LogOutputs } from "../../io/log/log-outputs.ts";
import { writeRest } from "../../io/log/process-outputs.ts";
import { RetryingFile } from "../../io/log/retrying-file.ts";
import type { LogRotation } from "../../io/log/rotating-file.ts";
import type { Clock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import { refusalsPathOf } from "../../wire/audit-record.ts";
import { AuditLog, closeMs } from "../api/audit/audit-log.ts";
import { ConfigError } from "../config/config-error.ts";
import { defaultAuditBackups } from "../config/flags/log-flags.ts";
import type { AuditSettings } from "../config/log-settings.ts";

interface OpenFile {
  readonly sink: RetryingFile;
  readonly output: LogOutput;
}

export class MemberAudit {
  readonly log: AuditLog;
  readonly #settings: AuditSettings;
  readonly #logger: Logger;
  readonly #clock: Clock;
  readonly #outputs: LogOutputs;
  #file: OpenFile | undefined;
  #refusals: OpenFile | undefined;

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
    const sink = this.#sinkAt(path, rotation);
    const opening = sink.open().catch((error: NodeJS.ErrnoException) => {
      if (error.code === "ENOSPC" || error.code === "EDQUOT") return;
      throw new ConfigError(`cannot open ${path} for --audit-log: ${errorText(error)}`, {
        hint: "Name a file that this user may write, or stdout.",
      });
    });
    await waitAtMost(this.#clock, stallMs, opening);
    this.#file = { sink, output: this.#outputs.add(path, sink, opening) };
    this.log.start(this.#file.output, {
      get isRegular() {
        return sink.isRegular;
      },
      get maxBytes() {
        return sink.isRotated ? rotation.maxBytes : undefined;
      },
      exempt: (bytes) => sink.exempt(bytes),
      refusals: () => {
        this.#refusals ??= this.#openRefusals();
        return this.#refusals.output;
      },
    });
    if (this.#outputs !== this.#logger.outputs) process.on("exit", this.#onExit);
  }

  async close(): Promise<void> {
    process.off("exit", this.#onExit);
    this.#file?.sink.stop();
    // This call records the last calls before it returns, and may open the second file for them.
    const closing = this.log.close();
    const refusals = this.#refusals;
    refusals?.sink.stop();
    await Promise.all([
      closing,
      refusals && waitAtMost(this.#clock, closeMs, refusals.output.whenIdle()),
    ]);
    for (const file of [this.#file, refusals]) {
      void file?.output.whenIdle().then(() => {
        file.sink.close();
        this.#outputs.remove(file.output);
      });
    }
  }

  /** Its files take a tenth of the log's space, and are limited even if the log keeps all backups. */
  #openRefusals(): OpenFile {
    const { output, rotation } = this.#settings;
    const path = refusalsPathOf(output);
    const sink = this.#sinkAt(path, {
      ...rotation,
      maxBytes: Math.floor(rotation.maxBytes / 10),
      maxBackups: rotation.maxBackups || defaultAuditBackups,
    });
    // The first write opens the file again if this fails, and reports the cause.
    const opening = sink.open().catch(() => {});
    return { sink, output: this.#outputs.add(path, sink, opening) };
  }

  #sinkAt(path: string, rotation: LogRotation): RetryingFile {
    const onFailure = (error: unknown) =>
      this.#logger.error(`cannot write the audit log ${path}; its records wait in memory`, {
        error: errorText(error),
      });
    return new RetryingFile({ path, rotation }, { clock: this.#clock, onFailure });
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
