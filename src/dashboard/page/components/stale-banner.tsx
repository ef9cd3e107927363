// The banner above every page that says since when its data has been stale, and why.

import { useEffect, useState } from "preact/hooks";
import { formatDate } from "../lib/format.ts";
import {
  confirmedAt,
  keptData,
  probeProblem,
  startProbing,
  streamProblem,
} from "../lib/freshness.ts";
import { useStore } from "../lib/store.ts";
import { Sentence } from "./notice.tsx";

export function StaleBanner() {
  useEffect(startProbing, []);
  const [openedAt] = useState(Date.now);
  const [ofProbe, ofStream] = [useStore(probeProblem), useStore(streamProblem)];
  const [confirmed, kept] = [useStore(confirmedAt), useStore(keptData)];
  const problem = ofProbe ?? ofStream;
  if (problem === undefined) return null;
  const since =
    confirmed === undefined
      ? `${formatDate(openedAt)} or earlier`
      : formatDate(Math.min(confirmed, ...kept.map(({ at }) => at)));
  return (
    <div class="stale-banner" role="alert">
      <strong>The data has been stale since {since}.</strong> <Sentence text={problem} />
    </div>
  );
}
