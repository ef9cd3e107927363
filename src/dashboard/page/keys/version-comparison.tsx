// Compares any two of the versions that a key's history has listed.

import { useEffect, useRef } from "preact/hooks";
import type { KeyVersion, KeyView, ShownValue } from "../../api.ts";
import { Icon } from "../components/icon.tsx";
import { FailureNotice, Loading } from "../components/notice.tsx";
import { formatCount } from "../lib/format.ts";
import { withQuery } from "../lib/request.ts";
import { useResource } from "../lib/use-resource.ts";
import { ValueDiff } from "./value-diff.tsx";
import { MaskedNotice } from "./value-viewer.tsx";

export interface ListedVersion extends KeyVersion {
  /**
   * The last revision at which this version is known to have been current. A read at its own
   * revision can fail after a compaction, although the version has been kept.
   */
  readonly readAt: number;
}

export interface VersionPair {
  readonly from: ListedVersion;
  readonly to: ListedVersion;
}

interface VersionComparisonProps {
  readonly name: string;
  readonly versions: readonly ListedVersion[];
  readonly pair: VersionPair;
  readonly isRevealed: boolean;
  readonly onReveal: () => void;
  readonly onChange: (pair: VersionPair | undefined) => void;
}

export function VersionComparison(props: VersionComparisonProps) {
  const { name, versions, pair, isRevealed, onReveal, onChange } = props;
  const before = useWholeValue(name, pair.from, isRevealed);
  const after = useWholeValue(name, pair.to, isRevealed);
  const element = useRef<HTMLDivElement>(null);
  useEffect(() => {
    element.current?.scrollIntoView({ block: "nearest" });
  }, [pair]);
  const select = (side: keyof VersionPair, label: string) => {
    const chosen = pair[side];
    // New writes can push the chosen version off the loaded pages.
    const isListed = versions.some(({ modRevision }) => modRevision === chosen.modRevision);
    const options = isListed ? versions : [...versions, chosen];
    return (
      <label>
        {label}
        <select
          value={chosen.modRevision}
          onChange={(event) =>
            onChange({ ...pair, [side]: options[event.currentTarget.selectedIndex] })
          }
        >
          {options.map(({ modRevision }) => (
            <option key={modRevision} value={modRevision}>
              Revision {formatCount(modRevision)}
            </option>
          ))}
        </select>
      </label>
    );
  };
  const failure = before.failure ?? after.failure;
  return (
    <div class="comparison" ref={element}>
      <div class="comparison-bar">
        {select("from", "From")}
        {select("to", "To")}
        <button
          type="button"
          class="quiet"
          aria-label="Close the comparison"
          onClick={() => onChange(undefined)}
        >
          <Icon name="close" />
        </button>
      </div>
      {failure ? (
        <FailureNotice failure={failure} />
      ) : !before.value || !after.value ? (
        <Loading />
      ) : "masked" in before.value || "masked" in after.value ? (
        <MaskedNotice onReveal={onReveal} />
      ) : (
        <ValueDiff title="Differences" before={before.value} after={after.value} />
      )}
    </div>
  );
}

/** Loads a version's value unless the history, which truncates long values, has all of it. */
function useWholeValue(key: string, { value, readAt }: ListedVersion, isRevealed: boolean) {
  const isWhole = "masked" in value ? !isRevealed : !value.truncated;
  const query = { key, revision: readAt, mask: isRevealed ? undefined : "true" };
  const loaded = useResource<KeyView>(isWhole ? undefined : withQuery("/api/key", query));
  const whole: ShownValue | undefined = isWhole ? value : loaded.value?.current?.value;
  return { value: whole, failure: isWhole ? undefined : loaded.failure };
}
