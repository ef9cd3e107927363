// The key browser's prefix input and breadcrumbs.

import { useEffect, useRef, useState } from "preact/hooks";
import { Icon } from "../components/icon.tsx";
import { goTo, linkTo } from "../lib/route.ts";

const debounceMs = 200;

export function PrefixField({ prefix }: { readonly prefix: string }) {
  const [text, setText] = useState(prefix);
  /**
   * The prefix that this field last navigated to. When that navigation completes, it must not
   * overwrite text typed since.
   */
  const requestedPrefix = useRef(prefix);
  useEffect(() => {
    if (prefix !== requestedPrefix.current) setText(prefix);
    requestedPrefix.current = prefix;
  }, [prefix]);
  useEffect(() => {
    if (text === prefix) return;
    // Debounce the input and replace the history entry. Otherwise each keystroke would cause a
    // request and add a Back step.
    const timer = setTimeout(() => {
      requestedPrefix.current = text;
      goTo(linkTo(["keys"], { prefix: text }), true);
    }, debounceMs);
    return () => clearTimeout(timer);
  }, [text, prefix]);
  return (
    <div class="prefix">
      <label class="search">
        <Icon name="search" />
        <input
          data-search
          type="search"
          value={text}
          placeholder="Prefix, such as app/users/"
          aria-label="Key prefix"
          spellcheck={false}
          autocapitalize="off"
          onInput={(event) => setText(event.currentTarget.value)}
          onKeyDown={handleKeyDown}
        />
      </label>
      <nav class="crumbs" aria-label="Breadcrumbs">
        <a href={linkTo(["keys"])}>All keys</a>
        {breadcrumbs(prefix).map(({ name, path }) => (
          <a key={path} href={linkTo(["keys"], { prefix: path })}>
            {name}
          </a>
        ))}
      </nav>
    </div>
  );
}

/** Moves the focus to the list on Down or Enter, and leaves the field on Escape. */
function handleKeyDown(event: KeyboardEvent): void {
  const field = event.currentTarget as HTMLInputElement;
  if (event.key === "Escape") field.blur();
  if (event.key !== "ArrowDown" && event.key !== "Enter") return;
  event.preventDefault();
  document.querySelector<HTMLElement>("[data-row]")?.focus();
}

/** Splits a prefix into breadcrumbs. For example, "/a/b/" becomes "/a/" and "b/". */
function breadcrumbs(prefix: string) {
  const found: { name: string; path: string }[] = [];
  let start = 0;
  for (;;) {
    const slash = prefix.indexOf("/", prefix[start] === "/" ? start + 1 : start);
    if (slash === -1) return found;
    found.push({ name: prefix.slice(start, slash + 1), path: prefix.slice(0, slash + 1) });
    start = slash + 1;
  }
}
