// Runs one command of a transcript and compares its output with the expected output.

import type { Command } from "./transcript.ts";

export interface Harness {
  /** Runs a command and returns its output. */
  run(command: Command): string;
}

/** Returns whether the command's output matches the transcript. Prints both if they differ. */
export function runCommand(file: string, command: Command, harness: Harness): boolean {
  const found = withoutLogLines(outputOf(harness, command));
  const expected = withoutLogLines(command.expected);
  if (found === expected) return true;
  console.log(`FAIL ${file}:${command.line} ${command.name}`);
  console.log(`--- expected\n${expected}\n--- found\n${found}\n---`);
  return false;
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
