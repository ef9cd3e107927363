// Renders a log line as a terminal would, without escape sequences and with only the last state of
// a progress bar.

// biome-ignore-all lint/suspicious/noControlCharactersInRegex: this file parses control characters.

/** Matches ANSI escape sequences for colours, cursor movement, window titles and hyperlinks. */
const escapeSequences = /\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b]*(?:\x07|\x1b\\)|\x1b\(B/g;
const returnToLineStart = /\r|\x1b\[[01]?G/;
const eraseLine = /\x1b\[[02]?K/;
const controlCharacters = /[\x00-\x08\x0b-\x1f\x7f]/g;

export function terminalText(line: string): string {
  let shown = "";
  for (const part of line.split(returnToLineStart)) {
    const text = part
      .slice(Math.max(0, part.lastIndexOf("\x1b[2K")))
      .replace(escapeSequences, "")
      .replace(controlCharacters, "");
    shown = eraseLine.test(part) ? text : text + shown.slice(text.length);
  }
  return shown;
}
