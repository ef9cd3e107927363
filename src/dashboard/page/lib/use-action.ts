// Tracks the request that a form sends, so that the form can disable its button and show a failure.

import { useState } from "preact/hooks";
import { RequestFailure } from "./request.ts";

/** `run` keeps a RequestFailure of its work in `failure`, and rejects with any other error. */
export function useAction() {
  const [failure, setFailure] = useState<RequestFailure>();
  const [isBusy, setBusy] = useState(false);
  const run = async (work: () => Promise<void>): Promise<void> => {
    setBusy(true);
    try {
      await work();
    } catch (error) {
      if (!(error instanceof RequestFailure)) throw error;
      setFailure(error);
    } finally {
      setBusy(false);
    }
  };
  return { failure, isBusy, run, clearFailure: () => setFailure(undefined) };
}
