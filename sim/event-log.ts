// The human-readable event log of a run. Each line has a time and a source. Messages are passed as
// functions, so that they are only formatted when tracing is enabled.

interface StoryLine {
  readonly atMs: number;
  readonly who: string;
  readonly text: string;
}

const maxLines = 200_000;

export class Story {
  readonly isTold: boolean;
  readonly #now: () => number;
  readonly #lines: StoryLine[] = [];

  constructor(isTold: boolean, now: () => number) {
    this.isTold = isTold;
    this.#now = now;
  }

  note(who: string, text: () => string): void {
    if (!this.isTold || this.#lines.length >= maxLines) return;
    this.#lines.push({ atMs: this.#now(), who, text: text() });
  }

  /** Formats the last `count` lines, omitting those whose source is listed in `without`. */
  lines({ count = maxLines, without = [] }: StoryView = {}): string[] {
    const lines = this.#lines.filter(({ who }) => !without.includes(who)).slice(-count);
    const width = Math.max(0, ...lines.map(({ who }) => who.length));
    return lines.map(
      ({ atMs, who, text }) => `${atMs.toFixed(1).padStart(9)} ms  ${who.padEnd(width)}  ${text}`,
    );
  }
}

export interface StoryView {
  readonly count?: number;
  readonly without?: readonly string[];
}
