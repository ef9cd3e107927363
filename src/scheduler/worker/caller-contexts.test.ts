// Checks that a worker's callbacks run in the async context in which they were registered, not in
// that of the agent connection.

import { AsyncLocalStorage } from "node:async_hooks";
import { expect, test } from "vitest";
import { systemClock } from "../../io/time/clock.ts";
import type { AgentMessage } from "../shared/protocols/worker-messages.ts";
import { Worker } from "./worker.ts";

test("runs configuration and stop callbacks in the async context that registered them", async () => {
  const storage = new AsyncLocalStorage<string>();
  const seen: string[] = [];
  const note = (what: string) => () => void seen.push(`${what} ${storage.getStore()}`);
  let hear: (message: AgentMessage) => void = () => undefined;
  const link = {
    send() {},
    listen(listener: typeof hear) {
      hear = listener;
    },
  };
  const ended = new Promise<number>((exit) => {
    const reportError = (error: unknown) => expect.fail(String(error));
    const world = { clock: systemClock, link, exit, reportError, onSignal() {}, getsSignals: true };
    const worker = new Worker({ environment: {}, thread: { index: 0, count: 1 } }, world);
    for (const part of ["web", "jobs"]) {
      storage.run(part, () => {
        worker.configuration.onChange(note("configuration"));
        worker.signal.addEventListener("abort", note("signal"));
        worker.onStopping(note("stopping"));
      });
    }
  });
  storage.run("the line", () => {
    hear({ type: "configuration", values: { NAME: "new" } });
    hear({ type: "stopping", graceMs: 1_000 });
  });
  expect(await ended).toBe(0);
  const all = ["configuration", "signal", "stopping"].flatMap((what) => [
    `${what} web`,
    `${what} jobs`,
  ]);
  expect(seen).toEqual(all);
});
