// Decides when the page makes no requests in the background: while its tab is hidden, and while it
// waits for the user to sign in again.

import { isSessionExpired } from "./request.ts";

export function isPaused(): boolean {
  return document.hidden || isSessionExpired.value;
}

/** Calls `listener` whenever `isPaused` may have changed. Returns a function that removes it. */
export function onPauseChange(listener: () => void): () => void {
  document.addEventListener("visibilitychange", listener);
  const stopListening = isSessionExpired.listen(listener);
  return () => {
    document.removeEventListener("visibilitychange", listener);
    stopListening();
  };
}
