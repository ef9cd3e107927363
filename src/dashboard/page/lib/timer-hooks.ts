// Hooks that re-render on a timer, to keep countdowns current or to wait until the user pauses.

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

/** Returns the latest `value` that has stayed the same for `delayMs`, or the initial one. */
export function useDebounced<Value>(value: Value, delayMs: number): Value {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(() => value), delayMs);
    return () => clearTimeout(timer);
  }, [value, delayMs]);
  return settled;
}
