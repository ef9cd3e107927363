// Supervises one of the agent's companions: the guard, the forwarder or Caddy. A companion outlives
// the agent, so it is found by a probe and by the identity in NAME.json, and not as a child process.
// Its output is in NAME.log. Only the agent writes to the directory that holds these files.

import { join } from "node:path";
import { Backoff } from "../../../base/async/backoff.ts";
import type { Logger } from "../../../base/log/logger.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { readTextFile, writeTextFile } from "../../../io/disk/text-file.ts";
import type { CommandOptions, Processes, ProcessIdentity } from "../../../io/process/processes.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import { isAlive, parseIdentity } from "./process-identity.ts";

export interface CompanionOptions<Contact> {
  /** The name of its files. */
  readonly name: string;
  /** The name in messages. */
  readonly title: string;
  readonly dataFolder: string;
  /** Resolves to a falsy value if no process is serving, and rejects if one does not respond. */
  probe(): Promise<Contact | undefined>;
  /** Prepares a start. The agent's environment is not passed on, because it may contain passwords. */
  prepare(): Promise<Partial<CommandOptions> & Pick<CommandOptions, "command">>;
}

export interface CompanionDependencies {
  readonly processes: Processes;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Logger;
}

/** `signalsAs` is the only user ID with which the process may be signalled. See `adopt`. */
type CompanionRecord = ProcessIdentity & { readonly signalsAs?: number | undefined };

const pollMs = 20;
const startTimeoutMs = 30_000;
/** Failed probes are counted instead of timed, so that a pause of the agent does not look like a hang. */
const maxFailedProbes = 10;
const startBackoff = { initialMs: 250, maxMs: 2_000 } as const;
/** The backoff is reset when the last start is this long ago. */
const stableMs = 10_000;

/** Calls of `ensure` must not overlap. */
export class Companion<Contact> {
  readonly #options: CompanionOptions<Contact>;
  readonly #dependencies: CompanionDependencies;
  readonly #path: string;
  readonly #backoff = new Backoff(startBackoff);
  /** The process that this agent has started or adopted. A full disk may have kept it from the file. */
  #record: CompanionRecord | undefined;
  #failedProbes = 0;
  #nextStartMs = Number.NEGATIVE_INFINITY;
  #failure: unknown;

  constructor(options: CompanionOptions<Contact>, dependencies: CompanionDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#path = join(options.dataFolder, options.name);
  }

  /**
   * Probes the companion, and starts it if it is missing or has hung. Call this periodically. It
   * rejects if the probe or the start fails, and repeats the last failure during a backoff.
   */
  async ensure(): Promise<Contact> {
    const contact = await this.#options.probe().catch((error) => {
      if (++this.#failedProbes < maxFailedProbes) throw error;
      this.#dependencies.log.warn(`${this.#options.title} does not respond: replacing it`);
    });
    this.#failedProbes = 0;
    if (contact) return contact;
    const nowMs = this.#dependencies.clock.now();
    if (nowMs < this.#nextStartMs) throw this.#failure;
    if (nowMs > this.#nextStartMs + stableMs) this.#backoff.reset();
    this.#nextStartMs = nowMs + this.#backoff.nextDelayMs();
    this.#failure = new Error(`${this.#options.title} did not start; see ${this.#path}.log`);
    return this.#start().catch((error) => {
      this.#failure = error;
      throw error;
    });
  }

  /** Whether the process that this agent has started or adopted is alive. */
  isAlive(): Promise<boolean> {
    return isAlive(this.#record, this.#dependencies.processes);
  }

  /**
   * Records the process ID that a companion claims to have. A companion with fewer rights than the
   * agent could name any process. That process is therefore only signalled as the companion's own
   * user, `signalsAs`, and the kernel refuses whatever the companion could not have done itself.
   */
  async adopt(pid: number, signalsAs: number | undefined): Promise<void> {
    if (!Number.isInteger(pid) || pid <= 1 || pid === this.#record?.pid) return;
    const startTime = await this.#dependencies.processes.startTimeOf(pid);
    if (startTime === undefined) return;
    await this.#save({ pid, startTime, signalsAs });
    // A process that this agent has not started has not inherited its protection.
    await this.#dependencies.processes.setOomRole?.(pid, "service");
  }

  /** Kills the recorded process if it is alive, even if an earlier agent has started it. */
  async kill(): Promise<void> {
    const record = this.#record ?? (await findCompanion(this.#path, this.#dependencies));
    await signalCompanion(record, "SIGKILL", this.#dependencies.processes);
  }

  async #start(): Promise<Contact> {
    const { processes, clock, log } = this.#dependencies;
    const program = await this.#options.prepare();
    const environment = { PATH: process.env.PATH ?? "", ...program.environment };
    const child = await processes.spawn({
      ...program,
      environment,
      outputPath: `${this.#path}.log`,
    });
    const { pid, startTime } = child;
    // An earlier process that cannot be reached may still hold the ports.
    await this.kill().catch(() => undefined);
    await this.#save({ pid, startTime });
    child.release();
    log.info(`starting ${this.#options.title} (pid ${pid})`);
    const deadlineMs = clock.now() + startTimeoutMs;
    while (clock.now() < deadlineMs && (await this.isAlive())) {
      const contact = await this.#options.probe().catch(() => undefined);
      if (contact) return contact;
      await delay(clock, pollMs);
    }
    processes.signal(child, "SIGKILL");
    throw this.#failure;
  }

  /** A full disk must not take the sites down, so this never rejects. */
  async #save(record: CompanionRecord): Promise<void> {
    this.#record = record;
    const text = `${JSON.stringify(record)}\n`;
    await writeTextFile(this.#dependencies.disk, `${this.#path}.json`, text).catch(() => undefined);
  }
}

/** Returns the record in `path`.json, if its process is alive. */
export async function findCompanion(
  path: string,
  { disk, processes }: Pick<CompanionDependencies, "disk" | "processes">,
): Promise<CompanionRecord | undefined> {
  const text = await readTextFile(disk, `${path}.json`).catch(() => undefined);
  return (await isAlive(parseIdentity(text), processes)) ? JSON.parse(text ?? "") : undefined;
}

export async function signalCompanion(
  record: CompanionRecord | undefined,
  signal: "SIGTERM" | "SIGKILL",
  processes: Processes,
): Promise<void> {
  if (!record || !(await isAlive(record, processes))) return;
  const { pid, signalsAs: user } = record;
  const command = ["/bin/sh", "-c", `kill -s ${signal.slice("SIG".length)} ${pid}`];
  if (user) await processes.run({ command, environment: {}, user, timeoutMs: startTimeoutMs });
  else processes.signal(record, signal);
}
