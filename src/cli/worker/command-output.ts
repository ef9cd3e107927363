// Prints the output of a deploy's build and release commands while the command line waits.

import { readTimedLines } from "../../scheduler/commands/monitoring/read-log.ts";
import type { WorkerState } from "../../scheduler/planner/state/cluster-state.ts";
import { buildSlot, releaseSlot } from "../../scheduler/shared/model/names.ts";
import type { Store } from "../../scheduler/shared/store/store.ts";

export class CommandOutput implements Disposable {
  readonly #store: Store;
  readonly #print: (line: string) => void;
  readonly #stop = new AbortController();
  readonly #followed = new Set<string>();

  constructor(store: Store, print: (line: string) => void) {
    this.#store = store;
    this.#print = print;
  }

  /**
   * Follows each command's log as soon as its agent is known, because a short command ends before
   * any state reports it. Of several agents' builds, it shows only the first.
   */
  update(worker: WorkerState | undefined): void {
    const deployment = worker?.deployment?.value;
    const record = worker?.record?.value;
    if (!worker || !record || deployment?.generation !== record.generation) return;
    const orders = [...worker.slots.values()].flatMap(({ slot, order }) =>
      order ? { slot, agent: order.agent, generation: order.value.generation } : [],
    );
    for (const { slot: own, agent, generation } of [...worker.results.values(), ...orders]) {
      if (generation !== record.generation) continue;
      for (const slot of [record.spec.buildCommand && buildSlot, own === releaseSlot && own]) {
        if (!slot || this.#followed.has(slot)) continue;
        this.#followed.add(slot);
        // The output is informational, and a failure is reported with its last lines anyway.
        this.#follow({ worker: worker.name, slot, agent }, deployment.startedAt).catch(() => {});
      }
    }
  }

  [Symbol.dispose](): void {
    this.#stop.abort();
  }

  /** The log also holds earlier deploys. `since` is a time of the server, not of the user's clock. */
  async #follow(location: Parameters<typeof readTimedLines>[1], since: number | undefined) {
    const options = { lines: 0, all: true, follow: true, since, signal: this.#stop.signal };
    for await (const lines of readTimedLines(this.#store, location, options))
      for (const { text } of lines) this.#print(`  ${location.slot} | ${text.trimEnd()}`);
  }
}
