// Syntax highlighting for JSON text.

import { useMemo } from "preact/hooks";

const TOKENS = /("(?:[^"\\]|\\.)*")(\s*:)?|\b(?:true|false|null)\b|-?\d[\d.eE+-]*/g;
/**
 * Maximum number of highlighted fragments. The rest is shown as plain text to keep rendering fast.
 */
const maxPieces = 20_000;

export function JsonText({ text }: { readonly text: string }) {
  const pieces = useMemo(() => coloured(text), [text]);
  return <>{pieces}</>;
}

function coloured(text: string) {
  const pieces: (string | preact.JSX.Element)[] = [];
  let end = 0;
  for (const match of text.matchAll(TOKENS)) {
    if (pieces.length > maxPieces) break;
    const [whole, string, colon] = match;
    const word = string ?? whole;
    const kind =
      colon !== undefined ? "json-name" : string === undefined ? "json-word" : "json-string";
    pieces.push(text.slice(end, match.index), <span class={kind}>{word}</span>);
    end = match.index + word.length;
  }
  pieces.push(text.slice(end));
  return pieces;
}
