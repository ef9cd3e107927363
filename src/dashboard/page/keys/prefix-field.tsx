// The key browser's inputs for the prefix and the search, and its breadcrumbs.

import { useEffect, useRef, useState } from "preact/hooks";
import { maxSearchLength } from "../../limits.ts";
import { Icon } from "../components/icon.tsx";
import { goTo, route } from "../lib/route.ts";
import { visibleText } from "../lib/visible-text.ts";
import { type KeyListing, linkToKeys, listingOf } from "./key-listing.ts";

const debounceMs = 200;

export function PrefixField({ listing }: { readonly listing: KeyListing }) {
  const navigate = (change: Partial<KeyListing>) =>
    goTo(linkToKeys({ ...listingOf(route.value.query), ...change }), true);
  const [prefix, setPrefix] = useDebouncedField(listing.prefix, (prefix) => navigate({ prefix }));
  const [search, setSearch] = useDebouncedField(listing.search, (search) => navigate({ search }));
  return (
    <div class="prefix">
      <label class="search">
        <Icon name="folder" />
        <input
          data-search
          type="search"
          value={prefix}
          placeholder="Prefix, such as app/users/"
          aria-label="Key prefix"
          spellcheck={false}
          autocapitalize="off"
          onInput={(event) => setPrefix(event.currentTarget.value)}
          onKeyDown={handleKeyDown}
        />
      </label>
      <label class="search">
        <Icon name="search" />
        <input
          data-find
          type="search"
          value={search}
          maxLength={maxSearchLength}
          placeholder="Search keys and values"
          aria-label="Search keys and values"
          spellcheck={false}
          autocapitalize="off"
          autocomplete="off"
          onInput={(event) => setSearch(event.currentTarget.value)}
          onKeyDown={handleKeyDown}
        />
      </label>
      <nav class="crumbs" aria-label="Breadcrumbs">
        <a href={linkToKeys({ ...listing, prefix: "" })}>All keys</a>
        {breadcrumbs(listing.prefix).map(({ name, path }) => (
          <a key={path} href={linkToKeys({ ...listing, prefix: path })}>
            {visibleText(name)}
          </a>
        ))}
      </nav>
    </div>
  );
}

/**
 * Holds the text of a field whose `value` is a part of the URL. It calls `navigate` after a pause in
 * typing, because each keystroke would otherwise cause a request.
 */
function useDebouncedField(value: string, navigate: (text: string) => void) {
  const [text, setText] = useState(value);
  /**
   * The value that this field last navigated to. When that navigation completes, it must not
   * overwrite text typed since.
   */
  const requested = useRef(value);
  useEffect(() => {
    if (value !== requested.current) setText(value);
    requested.current = value;
  }, [value]);
  useEffect(() => {
    if (text === value) return;
    const timer = setTimeout(() => {
      requested.current = text;
      navigate(text);
    }, debounceMs);
    return () => clearTimeout(timer);
  }, [text, value]);
  return [text, setText] as const;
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
