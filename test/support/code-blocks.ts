// Extracts the fenced code blocks of a Markdown page, in order.

export interface CodeBlock {
  /** The text after the opening fence, or "" for a plain block. */
  readonly language: string;
  /** The contents, including the final newline. */
  readonly text: string;
}

export function codeBlocks(page: string): CodeBlock[] {
  const blocks = page.matchAll(/^```([^\n]*)\n(.*?)^```$/gms);
  return Array.from(blocks, ([, language = "", text = ""]) => ({ language, text }));
}
