// Syntax highlighting for JSON text.

import { useMemo } from "preact/hooks";

const tokenPattern = /("(?:[^"\\]|\\.)*")(\s*:)?|\b(?:true|false|null)\b|-?\d[\d.eE+-]*/g;
/**
 * Maximum number of highlighted fragments. The rest is shown as plain text to keep rendering fast.
 */
const maxFragments = 20_000;

export function JsonText({ text }: { readonly text: string }) {
  const fragments = useMemo(() => highlight(text), [text]);
  return <>{fragments}</>;
}

function highlight(text: string) {
  const fragments: (string | preact.JSX.Element)[] = [];
  let end = 0;
  for (const match of text.matchAll(tokenPattern)) {
    if (fragments.length > maxFragments) break;
    const [whole, string, colon] = match;
    const word = string ?? whole;
    const kind =
      colon !== undefined ? "json-name" : string === undefined ? "json-word" : "json-string";
    fragments.push(text.slice(end, match.index), <span class={kind}>{word}</span>);
    end = match.index + word.length;
  }
  fragments.push(text.slice(end));
  return fragments;
}
