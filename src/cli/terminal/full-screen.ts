// Shows changing text on the terminal's alternate screen, and restores the terminal when disposed.

import type { CliIo } from "./cli-io.ts";
import { onInterrupt } from "./interrupt.ts";

export interface ScreenSize {
  readonly columns: number;
  readonly rows: number;
}

/** Selects the alternate screen, hides the cursor and turns off line wrapping. */
const enter = "\x1b[?1049h\x1b[?25l\x1b[?7l";
const leave = "\x1b[?7h\x1b[?25h\x1b[?1049l";
const home = "\x1b[H";
const clearLine = "\x1b[K";
/** In raw mode, Ctrl-C arrives as input instead of as a signal. */
const quitKeys = ["q", "\x03"];

export class FullScreen implements Disposable {
  readonly #io: CliIo;
  readonly #render: (size: ScreenSize) => readonly string[];
  readonly #keyboard: NodeJS.ReadStream | undefined;
  readonly #interruption = onInterrupt();
  readonly #quit = new AbortController();
  /** Aborts when the user quits, or at SIGINT or SIGTERM. */
  readonly signal = AbortSignal.any([this.#interruption.signal, this.#quit.signal]);

  /** The lines that `render` returns are written unchanged, so it must escape untrusted text. */
  constructor(io: CliIo, render: (size: ScreenSize) => readonly string[]) {
    this.#io = io;
    this.#render = render;
    this.#keyboard = io.stdin.isTTY && io.stdin === process.stdin ? process.stdin : undefined;
    this.#keyboard?.setRawMode(true).on("data", this.#onInput).resume();
    io.stdout.on?.("resize", () => this.draw());
    io.stdout.write(enter);
  }

  draw(): void {
    if (this.signal.aborted) return;
    const { stdout } = this.#io;
    const size = { columns: stdout.columns || 80, rows: stdout.rows || 24 };
    const lines = this.#render(size);
    const rows = Array.from({ length: size.rows }, (_, at) => clearLine + (lines[at] ?? ""));
    stdout.write(home + rows.join("\r\n"));
  }

  [Symbol.dispose](): void {
    this.#quit.abort();
    this.#io.stdout.write(leave);
    this.#keyboard?.off("data", this.#onInput).setRawMode(false).pause();
    this.#interruption[Symbol.dispose]();
  }

  readonly #onInput = (input: Buffer | string): void => {
    if (quitKeys.some((key) => input.includes(key))) this.#quit.abort();
  };
}
