// Chooses the member that a backup reads from. Each attempt uses one member, because a snapshot
// cannot continue on another one, and because a backup's verdict must be traced to its source.

import { errorText } from "../../base/error-text.ts";
import type { Client } from "../../client/client.ts";
import { PortalError } from "../../client/errors.ts";
import { SourceError } from "./backup-errors.ts";
import type { Source } from "./majority.ts";

export class Sources {
  readonly #note: (line: string) => void;
  /** The last source that worked. It goes first, so that a bad one does not delay every round. */
  #preferred: string[] = [];

  constructor(note: (line: string) => void) {
    this.#note = note;
  }

  /**
   * Calls `use` for one endpoint of `cluster` after the other, until one is not at fault. A majority
   * that outvotes a source is tried too. Rejects with the first error if every source fails.
   */
  async use<Result>(cluster: Client, use: (source: Source) => Promise<Result>): Promise<Result> {
    const { endpoints } = cluster;
    const candidates = new Set([...this.#preferred, ...endpoints]);
    const failures = new Map<string, unknown>();
    for (const endpoint of candidates) {
      await using client = cluster.at([endpoint]);
      try {
        const result = await use({ client, endpoints });
        for (const [skipped, error] of failures)
          this.#note(`warning: used ${endpoint} instead of ${skipped}: ${errorText(error)}`);
        this.#preferred = [endpoint];
        return result;
      } catch (error) {
        if (!(error instanceof PortalError || error instanceof SourceError)) throw error;
        for (const url of error instanceof SourceError ? error.urls : []) candidates.add(url);
        failures.set(endpoint, error);
      }
    }
    throw failures.values().next().value;
  }
}
