// Looks after the size of an instance's log: often while it grows fast, seldom while it is quiet, and once more when the
// instance has ended.

import type { Disk } from "../../io/disk/disk.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";
import type { WorkerSpec } from "../model/worker-spec.ts";
import type { CutFront } from "./cut-front.ts";
import { LogRotation } from "./log-rotation.ts";

const lookMinMs = 1_000;
/** What a quiet program writes all of a sudden lies on the disk for so long, whatever its limit. */
const lookMaxMs = 5_000;

export interface LogKeeperDependencies {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly cutFront: CutFront;
  /** By folder: the last rotation there. An instance's successor has the same folder, and waits for its turn. */
  readonly rotations: Map<string, Promise<unknown>>;
}

export class LogKeeper {
  readonly #rotation: LogRotation;
  readonly #folder: string;
  readonly #maxBytes: number;
  readonly #dependencies: LogKeeperDependencies;
  readonly #onGivenUp: (bytes: number) => void;
  #timer: Timer | undefined;
  #isOn = false;
  #last = { atMs: 0, bytes: 0 };

  constructor(
    options: { readonly folder: string; readonly rules: WorkerSpec["logs"] },
    dependencies: LogKeeperDependencies,
    /** There was no room for so much of it. */
    onGivenUp: (bytes: number) => void,
  ) {
    this.#rotation = new LogRotation(options, dependencies);
    this.#folder = options.folder;
    this.#maxBytes = options.rules.maxBytes;
    this.#dependencies = dependencies;
    this.#onGivenUp = onGivenUp;
  }

  start(): void {
    if (this.#isOn) return;
    this.#isOn = true;
    this.#last = { atMs: this.#dependencies.clock.now(), bytes: 0 };
    this.#schedule(lookMinMs);
  }

  /** The processes may go on writing. */
  stop(): void {
    this.#isOn = false;
    this.#timer?.cancel();
  }

  /** Nobody writes any more. */
  finish(): void {
    if (!this.#isOn) return;
    this.stop();
    void this.#rotate();
  }

  #schedule(delayMs: number): void {
    this.#timer = this.#dependencies.clock.setTimer(delayMs, () => void this.#look());
  }

  async #look(): Promise<void> {
    const bytes = await this.#rotate();
    if (!this.#isOn) return;
    const atMs = this.#dependencies.clock.now();
    const grownBytes = Math.max(bytes - this.#last.bytes, 0);
    const msPerByte = (atMs - this.#last.atMs) / grownBytes;
    this.#last = { atMs, bytes };
    // Half of the time that it takes at this rate; Infinity for a quiet one.
    const delayMs = (Math.max(this.#maxBytes - bytes, 0) * msPerByte) / 2 || 0;
    this.#schedule(Math.min(Math.max(delayMs, lookMinMs), lookMaxMs));
  }

  async #rotate(): Promise<number> {
    const { rotations } = this.#dependencies;
    const before = rotations.get(this.#folder) ?? Promise.resolve();
    // A disk that fails is no reason to end: the next look may go better.
    const turn = before.then(() => this.#rotation.rotate()).catch(() => 0);
    rotations.set(this.#folder, turn);
    const bytes = await turn;
    if (rotations.get(this.#folder) === turn) rotations.delete(this.#folder);
    const givenUpBytes = this.#rotation.takeGivenUp();
    if (givenUpBytes > 0) this.#onGivenUp(givenUpBytes);
    return bytes;
  }
}
