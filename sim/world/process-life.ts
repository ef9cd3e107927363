// The lifetime of one simulated process. Every input (timers, messages, disk completions and
// requests) goes through `deliver`, so that the process can be paused or killed. After it has
// exited, its pending promises never resolve and its timers never fire.

import type { DiskFile } from "../../src/io/disk/disk.ts";

export class ProcessLife {
  readonly openFiles = new Set<DiskFile>();
  #isOver = false;
  #isPaused = false;
  #held: (() => void)[] = [];

  get isOver(): boolean {
    return this.#isOver;
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  /**
   * Runs the callback now, or holds it if the process is paused. Drops it if the process has
   * exited.
   */
  deliver(callback: () => void): void {
    if (this.#isOver) return;
    if (this.#isPaused) this.#held.push(callback);
    else callback();
  }

  pause(): void {
    this.#isPaused = true;
  }

  /** Resumes the process and immediately runs the held callbacks in order. */
  resume(): void {
    this.#isPaused = false;
    for (const callback of this.#held.splice(0)) this.deliver(callback);
  }

  /** Closes the files that the exited process left open, as the operating system does. */
  closeFiles(): void {
    for (const file of this.openFiles) void file.close();
    this.openFiles.clear();
  }

  end(): void {
    this.#isOver = true;
    this.#held = [];
  }
}
