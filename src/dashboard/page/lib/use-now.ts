// Keeps ages and countdowns moving between two pieces of news.

import { useEffect, useState } from "preact/hooks";

/** Draws the component anew every second while the page is looked at. */
export function useNow(): number {
  const [, setDrawnAt] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => document.hidden || setDrawnAt(Date.now()), 1_000);
    return () => clearInterval(timer);
  }, []);
  return Date.now();
}
