// A progress bar on standard error. It appears only on a terminal, after one second, and is erased
// when the work is done.

import { escapeLine } from "../../base/text/escape-controls.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import type { Cli } from "./command-run.ts";

const showAfterMs = 1_000;
const redrawMs = 100;
const logEveryMs = 2_000;
const barWidth = 24;
const spinnerFrames = ["⠋", "⠙", "⠹", "⠸", "⠼", "⠴", "⠦", "⠧", "⠇", "⠏"];

type Format = (amount: number) => string;

export class ProgressBar implements Disposable {
  readonly #cli: Cli;
  #label: string;
  readonly #format: Format;
  readonly #startedMs = performance.now();
  #timer: NodeJS.Timeout | undefined;
  #shown = false;
  #done = 0;
  #total = 0;
  #frame = 0;

  /**
   * Set `sharesTerminal` to suppress the bar if results are printed to the same terminal in the
   * meantime.
   */
  constructor(
    cli: Cli,
    label: string,
    options: {
      readonly sharesTerminal?: boolean;
      readonly format?: Format | undefined;
    },
  ) {
    this.#cli = cli;
    this.#label = label;
    this.#format = options.format ?? ((amount) => amount.toLocaleString("en"));
    if (cli.io.stderr.isTTY !== true || options.sharesTerminal) return;
    this.#timer = setTimeout(() => this.#start(), showAfterMs);
    this.#timer.unref();
  }

  /** Sets the progress. If `total` is 0, the bar shows only a spinner and the elapsed time. */
  update(done: number, total: number, label = this.#label): void {
    this.#label = label;
    this.#done = done;
    this.#total = total;
  }

  summary(): string {
    if (this.#total === 0) return `${this.#label} ...`;
    return `${this.#label}: ${this.#format(this.#done)} of ${this.#format(this.#total)}`;
  }

  [Symbol.dispose](): void {
    clearTimeout(this.#timer);
    if (this.#shown) this.#cli.io.stderr.write("\r\x1b[K");
    this.#shown = false;
  }

  #start(): void {
    this.#draw();
    this.#timer = setInterval(() => this.#draw(), redrawMs);
    this.#timer.unref();
  }

  #draw(): void {
    this.#shown = true;
    const { stderr } = this.#cli.io;
    const colors = this.#cli.colors(stderr);
    const seconds = Math.floor((performance.now() - this.#startedMs) / 1_000);
    const line = this.#total > 0 ? this.#bar(colors) : this.#spin(colors);
    stderr.write(`\r\x1b[K${escapeLine(this.#label)} ${line} ${colors.dim(`${seconds}s`)}`);
  }

  #bar(colors: ReturnType<Cli["colors"]>): string {
    const share = Math.min(1, this.#done / this.#total);
    const filled = Math.round(share * barWidth);
    const bar = colors.green("█".repeat(filled)) + colors.dim("░".repeat(barWidth - filled));
    const counts = `${this.#format(this.#done)}/${this.#format(this.#total)}`;
    return `${bar} ${String(Math.floor(share * 100)).padStart(3)}% ${counts}`;
  }

  #spin(colors: ReturnType<Cli["colors"]>): string {
    this.#frame = (this.#frame + 1) % spinnerFrames.length;
    return colors.green(spinnerFrames[this.#frame] as string);
  }
}

/** Shows the progress that `work` reports, and erases it before returning the result. */
export async function withProgress<Result>(
  cli: Cli,
  label: string,
  work: (onProgress: (done: number, total: number) => void) => Promise<Result>,
  format?: Format,
): Promise<Result> {
  using bar = new ProgressBar(cli, label, { format });
  return await work((done, total) => bar.update(done, total));
}

/**
 * Shows the bytes that each step of `work` has processed. Without a terminal it prints a line every
 * few seconds, for long tasks that are followed in a container's log.
 */
export async function withLoggedProgress<Result>(
  cli: Cli,
  firstStep: string,
  work: (onProgress: (done: number, total: number, step: string) => void) => Promise<Result>,
): Promise<Result> {
  using bar = new ProgressBar(cli, firstStep, { format: humanBytes });
  const timer = setInterval(() => cli.io.stderr.isTTY || cli.note(bar.summary()), logEveryMs);
  return await work((...state) => bar.update(...state)).finally(() => clearInterval(timer));
}

/** Shows a spinner while `work` is pending. */
export function withSpinner<Result>(
  cli: Cli,
  label: string,
  work: Promise<Result>,
): Promise<Result> {
  return withProgress(cli, label, () => work);
}
