// Delays expensive work until the user pauses.

import { useEffect, useState } from "preact/hooks";

/** Returns the latest `value` that has stayed the same for `delayMs`, or the initial one. */
export function useDebounced<Value>(value: Value, delayMs: number): Value {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(() => value), delayMs);
    return () => clearTimeout(timer);
  }, [value, delayMs]);
  return settled;
}
