// A logger for tests that keeps every line as a parsed object.

import { createLogger, type LogFields, type Logger } from "../log/logger.ts";

export interface RecordingLogger {
  readonly logger: Logger;
  /** Returns the lines whose message starts with `prefix`. */
  lines(prefix: string): LogFields[];
}

export function recordingLogger(): RecordingLogger {
  const all: LogFields[] = [];
  const write = (line: string) => void all.push(JSON.parse(line));
  return {
    logger: createLogger({ level: "info", format: "json", now: () => 0, write }),
    lines: (prefix) => all.filter(({ msg }) => String(msg).startsWith(prefix)),
  };
}
