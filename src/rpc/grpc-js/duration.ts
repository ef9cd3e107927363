// Durations in the form that grpc-js uses in service configs.

export interface Duration {
  seconds: number;
  nanos: number;
}

export function durationToMs({ seconds, nanos }: Duration): number {
  return Math.trunc(seconds * 1000 + nanos / 1e6);
}

/** Parses text such as "1.5s". Returns null for any other text. */
export function parseDuration(text: string): Duration | null {
  const [, seconds, fraction = ""] = /^(\d+)(?:\.(\d+))?s$/.exec(text) ?? [];
  if (seconds === undefined) return null;
  return { seconds: Number(seconds), nanos: Number(fraction.padEnd(9, "0").slice(0, 9)) };
}
