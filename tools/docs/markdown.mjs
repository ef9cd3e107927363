// Markdown formatting for the generated pages.

/** Formats a table. The cells must already be Markdown. */
export function table(headings, rows) {
  const line = (cells) => `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |`;
  return [line(headings), `|${"---|".repeat(headings.length)}`, ...rows.map(line)].join("\n");
}

/** Formats a bulleted list. The items must already be Markdown. */
export function list(items) {
  return items.map((item) => `- ${item}`).join("\n");
}

/** Formats a code span, or returns an empty string for empty text. */
export function code(text) {
  return text === "" ? "" : `\`${text}\``;
}

/** Converts help text to one line of Markdown. Code spans are kept, and other markup is escaped. */
export function prose(text) {
  return text
    .trim()
    .replace(/\s+/g, " ")
    .replace(/`[^`]*`|[<*\\]/g, (found) => (found.length > 1 ? found : `\\${found}`));
}

/** Like `prose`, but also capitalizes a plain first word and adds a missing period. */
export function sentence(text) {
  return prose(text)
    .replace(/^[a-z](?=[a-z-]*[ ,])/, (letter) => letter.toUpperCase())
    .replace(/[^.]$/, "$&.");
}
