// A sentence of the server's, in which commands stand between backticks.

export function Sentence({ text }: { readonly text: string }) {
  return (
    <>
      {text
        .split(/`([^`]+)`/)
        .map((part, index) => (index % 2 ? <code key={part}>{part}</code> : part))}
    </>
  );
}
