// Replays a transcript, and compares the output of each command with the recorded output.

import { readFileSync } from "node:fs";
import { expect } from "vitest";
import { type Command, readTranscript } from "./transcript.ts";

export interface Harness {
  /** Runs a command and returns its output. */
  run(command: Command): string;
}

/** Throws at the first difference, because all later output would usually differ too. */
export function replay(path: string, harness: Harness): void {
  const commands = readTranscript(readFileSync(path, "utf8"));
  expect(commands.length, `the commands in ${path}`).toBeGreaterThan(0);
  for (const command of commands) {
    const found = withoutLogLines(outputOf(harness, command));
    const place = `${path}:${command.line} ${command.name}`;
    expect(found, place).toBe(withoutLogLines(command.expected));
  }
}

function outputOf(harness: Harness, command: Command): string {
  try {
    return harness.run(command);
  } catch (error) {
    return String(error instanceof Error ? error.stack : error);
  }
}

/**
 * Removes the Go library's log lines, which Portal does not reproduce. Output that has only log
 * lines becomes "ok".
 */
function withoutLogLines(text: string): string {
  const lines = text.trimEnd().split("\n");
  const kept = lines.filter((line) => !/^ *(DEBUG|INFO|WARN|ERROR) /.test(line));
  return kept.join("\n") || "ok";
}
