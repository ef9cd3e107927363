// The keys that match a search, with its progress. The page says that nothing matches only after
// every key has been searched.

import type { Excerpt, SearchMatch } from "../../api.ts";
import { Choice } from "../components/controls.tsx";
import { Icon } from "../components/icon.tsx";
import { Empty, FailureNotice } from "../components/notice.tsx";
import { formatCount, formatNumberOf } from "../lib/format.ts";
import { goTo } from "../lib/route.ts";
import { visibleText } from "../lib/visible-text.ts";
import { type KeyListing, linkToKeys } from "./key-listing.ts";
import { OwnPrefixes } from "./own-prefixes.tsx";
import { maxMatches, useSearch } from "./use-search.ts";
import { valuePreview } from "./value-text.ts";

const scopes = { all: "Keys and values", keys: "Keys", values: "Values" } as const;

interface SearchResultsProps {
  readonly listing: KeyListing;
  readonly selected: string | undefined;
}

/** The caller must remount this component when `listing` changes. */
export function SearchResults({ listing, selected }: SearchResultsProps) {
  const search = useSearch(listing);
  const { phase, matches, failure, skippedSecrets } = search;
  return (
    <>
      <div class="search-scope">
        <Choice
          label="Search in"
          options={scopes}
          value={listing.scope}
          onChange={(scope) => goTo(linkToKeys({ ...listing, scope }, selected), true)}
        />
      </div>
      <FailureNotice failure={failure} />
      {failure?.code === "forbidden" && <OwnPrefixes listing={listing} />}
      {phase === "done" && matches.length === 0 && <Empty title="Nothing matches this search" />}
      {matches.length > 0 && (
        <ul class="names matches">
          {matches.map((match) => (
            <li key={match.key}>
              <a
                data-row
                href={linkToKeys(listing, match.key)}
                aria-current={match.key === selected ? "true" : undefined}
              >
                <Icon name="key" />
                <Match match={match} />
              </a>
            </li>
          ))}
        </ul>
      )}
      {skippedSecrets > 0 && (
        <p class="hint search-note">
          {skippedSecrets === 1
            ? "The value of 1 secret was not searched."
            : `The values of ${formatCount(skippedSecrets)} secrets were not searched.`}
        </p>
      )}
      {search.skippedCode > 0 && (
        <p class="hint search-note">
          The workers' stored code was left out.{" "}
          <a href={linkToKeys({ ...listing, prefix: "scheduler-artifacts/" }, undefined)}>
            Search its keys
          </a>
        </p>
      )}
      {failure?.code !== "forbidden" && <Progress search={search} />}
    </>
  );
}

function Progress({ search }: { readonly search: ReturnType<typeof useSearch> }) {
  const { phase, matches, scanned, total } = search;
  const found = formatNumberOf(matches.length, "match", "matches");
  const isFull = phase === "paused" && matches.length >= maxMatches;
  const status =
    phase === "done"
      ? `${found} in ${formatNumberOf(scanned, "key")}`
      : total !== undefined
        ? `${found} so far, in ${formatCount(scanned)} of ${formatNumberOf(total, "key")}`
        : phase === "running"
          ? "Searching …"
          : "No keys have been searched yet";
  const [label, action] = {
    running: ["Stop", search.stop] as const,
    paused: ["Continue", search.resume] as const,
    done: ["Search again", search.restart] as const,
  }[phase];
  return (
    <footer class="level-foot">
      <span role="status">
        {status}
        {isFull && ". Use a longer prefix or text to find the rest."}
      </span>
      {!isFull && (
        <button type="button" class="link" onClick={action}>
          {label}
        </button>
      )}
    </footer>
  );
}

function Match({ match: { key, inKey, inValue, value } }: { readonly match: SearchMatch }) {
  return (
    <span class="name">
      {inKey ? <Marked excerpt={inKey} /> : key}
      {(inValue || value) && (
        <span class="preview">
          {inValue ? <Marked excerpt={inValue} /> : value && valuePreview(value)}
        </span>
      )}
    </span>
  );
}

function Marked({ excerpt: { before, match, after } }: { readonly excerpt: Excerpt }) {
  return (
    <>
      {visibleText(before)}
      <mark>{visibleText(match)}</mark>
      {visibleText(after)}
    </>
  );
}
