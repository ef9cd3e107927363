// Renders a log line as a terminal would, without escape sequences and with only the last state of
// a progress bar.

// biome-ignore-all lint/suspicious/noControlCharactersInRegex: this file parses control characters.

/** Matches ANSI escape sequences for colours, cursor movement, window titles and hyperlinks. */
const SEQUENCES = /\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)|\x1b\(B/g;
const TO_START = /\r|\x1b\[[01]?G/;
const ERASE = /\x1b\[[02]?K/;
const CONTROLS = /[\x00-\x08\x0b-\x1f\x7f]/g;

export function terminalText(line: string): string {
  let shown = "";
  for (const part of line.split(TO_START)) {
    const text = part
      .slice(Math.max(0, part.lastIndexOf("\x1b[2K")))
      .replace(SEQUENCES, "")
      .replace(CONTROLS, "");
    shown = ERASE.test(part) ? text : text + shown.slice(text.length);
  }
  return shown;
}
