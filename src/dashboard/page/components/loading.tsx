// A loading indicator. It appears only after a delay, so fast loads do not flicker.

export function Loading({ text = "Loading" }: { readonly text?: string }) {
  return (
    <p class="loading" role="status">
      {text} …
    </p>
  );
}
