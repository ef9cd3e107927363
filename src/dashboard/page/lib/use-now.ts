// Keeps relative times and countdowns current between updates from the server.

import { useEffect, useState } from "preact/hooks";

/** Returns the current time, and re-renders the component every second while the tab is visible. */
export function useNow(): number {
  const [, setDrawnAt] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => document.hidden || setDrawnAt(Date.now()), 1_000);
    return () => clearInterval(timer);
  }, []);
  return Date.now();
}
