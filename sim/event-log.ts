// The human-readable event log of a run. Each line has a time and a source. Messages are passed as
// functions, so that they are only formatted when the log is enabled.

interface EventLogLine {
  readonly atMs: number;
  readonly source: string;
  readonly text: string;
}

const maxLines = 200_000;

export class EventLog {
  readonly isEnabled: boolean;
  readonly #now: () => number;
  readonly #lines: EventLogLine[] = [];

  constructor(isEnabled: boolean, now: () => number) {
    this.isEnabled = isEnabled;
    this.#now = now;
  }

  note(source: string, text: () => string): void {
    if (!this.isEnabled || this.#lines.length >= maxLines) return;
    this.#lines.push({ atMs: this.#now(), source, text: text() });
  }

  /** Formats the last `count` lines, omitting those whose source is listed in `without`. */
  lines({ count = maxLines, without = [] }: EventLogView = {}): string[] {
    const lines = this.#lines.filter(({ source }) => !without.includes(source)).slice(-count);
    const width = Math.max(0, ...lines.map(({ source }) => source.length));
    return lines.map(
      ({ atMs, source, text }) =>
        `${atMs.toFixed(1).padStart(9)} ms  ${source.padEnd(width)}  ${text}`,
    );
  }
}

export interface EventLogView {
  readonly count?: number;
  readonly without?: readonly string[];
}
