// The format in which an agent sends log lines with their times: an ASCII record separator, the
// milliseconds since the Unix epoch, a space and the line.

export interface TimedLine {
  /** Undefined if the agent is of an earlier release, which sends plain lines. */
  readonly at: number | undefined;
  /** Includes the line feed. */
  readonly text: string;
}

const separator = "\x1e";

export function formatTimedLine({ at, text }: TimedLine): string {
  return at === undefined ? text : `${separator}${at} ${text}`;
}

export function parseTimedLine(line: string): TimedLine {
  const digits = line.startsWith(separator) && /^.(\d{1,15}) /.exec(line)?.[1];
  return digits
    ? { at: Number(digits), text: line.slice(digits.length + 2) }
    : { at: undefined, text: line };
}
