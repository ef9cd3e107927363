// After a change: shows how the instances get on until all are as they should be, and says why when they do not.

import { LiveView } from "../../client/live-view.ts";
import { systemClock } from "../../io/clock.ts";
import { Bell } from "../../scheduler/bell.ts";
import { Picture, picturePrefixes } from "../../scheduler/planner/picture.ts";
import type { KeyChange, Store } from "../../scheduler/store/store.ts";
import type { InstanceView, WorkerView } from "../../scheduler/transfer/api.ts";
import { readWhy } from "../../scheduler/view/why-view.ts";
import { workerView } from "../../scheduler/view/worker-view.ts";
import { CommandError, ExitCode } from "../exit-code.ts";
import { onInterrupt } from "../interrupt.ts";
import { lastWordsText } from "./describe.ts";

/** Where the progress goes: nowhere when the output is for a program. */
export type Say = (line: string) => void;

export interface WaitOptions {
  readonly name: string;
  /** That is waited for: when it fails, an earlier one may take its place. */
  readonly generation: number;
  readonly timeoutMs: number;
}

type Outcome = "well" | "failed" | undefined;

/** What is wrong is told before it is over, when nothing has moved for so long. */
const patienceMs = 3_000;

/** Throws a CommandError when it does not come right in time. */
export async function waitForWorker(say: Say, store: Store, options: WaitOptions): Promise<void> {
  const { name, timeoutMs } = options;
  const startedMs = performance.now();
  const shown = new Map<string, string>();
  let movedMs = startedMs;
  let hasToldWhy = false;
  using interruption = onInterrupt();
  const bell = new Bell(systemClock, interruption.signal);
  const picture = new Picture();
  const onChange = (changes: readonly KeyChange[]) => {
    picture.apply(changes, Date.now());
    bell.ring();
  };
  const view = new LiveView({ prefixes: picturePrefixes, onChange }, { store });
  try {
    await view.ready;
    for (;;) {
      const worker = workerView(picture, name, Date.now());
      if (!worker) return;
      if (shown.size === 0) noteEarlier(worker, options.generation, shown);
      if (showMoves(say, worker, shown)) movedMs = performance.now();
      const outcome = outcomeOf(worker, options.generation);
      const tookMs = performance.now() - startedMs;
      if (outcome === "well") {
        say(
          `${name} is ${worker.status}${readyText(worker)} after ${(tookMs / 1000).toFixed(1)} s`,
        );
        return;
      }
      if (interruption.signal.aborted) {
        say(`It goes on without you: \`portal worker show ${name}\` tells how far it is.`);
        return;
      }
      if (outcome === "failed" || tookMs > timeoutMs) {
        throw await failure(store, worker, options, tookMs);
      }
      // What instances say for themselves has been shown.
      const isMissing = shown.size < worker.wanted;
      if (isMissing && !hasToldWhy && performance.now() - movedMs > patienceMs) {
        hasToldWhy = true;
        const { reasons = [] } = (await readWhy(store, name, Date.now())) ?? {};
        for (const reason of reasons.slice(0, 5)) say(`  ${reason}`);
      }
      await bell.wait(500);
    }
  } finally {
    await view.close();
  }
}

async function failure(
  store: Store,
  { name, deployment, lastWords }: WorkerView,
  { generation, timeoutMs }: WaitOptions,
  tookMs: number,
): Promise<CommandError> {
  const words = lastWordsText(lastWords).trimEnd();
  if (deployment?.takesBack === generation) {
    const hint = `\`portal worker history ${name}\` shows what runs now, and what was tried`;
    return new CommandError(
      ExitCode.error,
      `${name} was rolled back: ${deployment.message}${words}`,
      hint,
    );
  }
  const { reasons = [] } = (await readWhy(store, name, Date.now())) ?? {};
  const isLate = tookMs > timeoutMs;
  const what = isLate ? `is not ready after ${Math.round(tookMs / 1000)} s` : "has failed";
  return new CommandError(
    ExitCode.error,
    [`${name} ${what}`, ...reasons.slice(0, 5)].join("\n  ") + words,
    `\`portal worker logs ${name}\` shows what it printed; \`portal worker show ${name}\` how it fares`,
  );
}

/** What ran before the change is no news. */
function noteEarlier(worker: WorkerView, generation: number, shown: Map<string, string>): void {
  for (const instance of worker.instances) {
    if ((instance.generation ?? generation) < generation) {
      shown.set(instance.id, stateOf(instance));
    }
  }
}

function stateOf({ phase, ready, pid, generation }: InstanceView): string {
  return `${ready ? "ready" : phase} ${pid} ${generation}`;
}

/** One line for each instance that has come further. */
function showMoves(say: Say, worker: WorkerView, shown: Map<string, string>): boolean {
  let hasMoved = false;
  for (const instance of worker.instances) {
    const { id, phase, ready, agent, pid, message } = instance;
    if (phase === "waiting" || phase === "placed") continue;
    if (phase === "starting" && pid === undefined) continue;
    const state = ready ? "ready" : instance.isDone ? "done" : phase;
    const key = stateOf(instance);
    if (shown.get(id) === key) continue;
    shown.set(id, key);
    hasMoved = true;
    const where = agent === undefined ? "" : ` on ${agent}`;
    const process = pid === undefined ? "" : `, pid ${pid}`;
    const why = ready || message === "" ? "" : `: ${message}`;
    say(`  ${id} ${state}${where}${process}${why}`);
    // Once: a crash at the start says the same at every attempt, and in every instance.
    if (phase === "backoff" && instance.restarts === 0 && worker.lastWords?.instance === id) {
      for (const line of worker.lastWords.lines) say(`    | ${line}`);
    }
  }
  return hasMoved;
}

function outcomeOf({ status, deployment }: WorkerView, generation: number): Outcome {
  if (deployment?.takesBack === generation) return "failed";
  if (["running", "done", "scheduled", "stopped"].includes(status)) return "well";
  if (status === "failed") return "failed";
  const isOver = deployment?.state === "failed" && deployment.generation === generation;
  return isOver ? "failed" : undefined;
}

function readyText({ ready, wanted, status }: WorkerView): string {
  return status === "running" ? `: ${ready} of ${wanted} ready` : "";
}
