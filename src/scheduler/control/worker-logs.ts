// The logs of a worker's instances as one text: that of one as it is, those of several with the instance in front of
// each line; one after the other, or, when they are followed, as they come.

import { instanceId } from "../model/names.ts";
import { agentOf, type Picture } from "../planner/picture.ts";
import type { Store } from "../store/store.ts";
import { bySlot } from "../view/instance-view.ts";
import { ControlError } from "./control-error.ts";
import { type LogOptions, type LogPlace, readLog } from "./read-log.ts";
import { noSuchWorker } from "./worker-changes.ts";

const instancesMax = 50;
const lineMax = 64 * 1024;

/** Where the logs are. `slot`: of this instance alone. Throws a ControlError when there are none. */
export function findLogs(picture: Picture, worker: string, slot?: string): LogPlace[] {
  const places = new Map<string, LogPlace>();
  for (const result of picture.workers.get(worker)?.results.values() ?? []) {
    places.set(result.slot, { agent: result.agent, worker, slot: result.slot });
  }
  for (const [key, placed] of picture.workers.get(worker)?.slots ?? []) {
    places.set(key, { agent: agentOf(placed), worker, slot: key });
  }
  const found =
    slot === undefined ? [...places.values()] : [places.get(slot)].filter((one) => !!one);
  const answering = found.filter(({ agent }) => picture.agents.has(agent));
  if (answering.length > 0) return answering.sort(bySlot);
  if (found[0]) {
    const message = `The log is on agent "${found[0].agent}", which is not heard of`;
    const hint = "`portal agents list` shows those that are there";
    throw new ControlError("unavailable", message, { hint });
  }
  if (!picture.workers.has(worker) && places.size === 0) throw noSuchWorker(worker);
  const what =
    slot === undefined
      ? `"${worker}" has no instance`
      : `There is no instance ${instanceId(worker, slot)}`;
  const hint = `\`portal worker show ${worker}\` lists them, and says what they wait for`;
  throw new ControlError("not-found", `${what}, so there is no log`, { hint });
}

export async function* readWorkerLogs(
  store: Store,
  places: readonly LogPlace[],
  options: LogOptions,
): AsyncGenerator<Uint8Array | string, void> {
  const [only, ...others] = places;
  if (!only) return;
  if (others.length === 0) {
    yield* readLog(store, only, options);
    return;
  }
  const shown = places.slice(0, instancesMax);
  const width = Math.max(...shown.map(({ worker, slot }) => instanceId(worker, slot).length));
  const sources = shown.map((place) => {
    const name = instanceId(place.worker, place.slot).padEnd(width);
    return namedLines(readLog(store, place, options), `${name} | `);
  });
  if (options.follow) yield* merged(sources);
  else for (const source of sources) yield* source;
  const missing = places.length - shown.length;
  if (missing > 0) yield `... and ${missing} more instances: name one to see its log\n`;
}

/** Whole lines, several at a time. One instance whose agent is silent does not end the others. */
async function* namedLines(
  chunks: AsyncIterable<Uint8Array>,
  name: string,
): AsyncGenerator<string, void> {
  const decoder = new TextDecoder();
  let rest = "";
  try {
    for await (const chunk of chunks) {
      const lines = (rest + decoder.decode(chunk, { stream: true })).split("\n");
      rest = lines.pop() ?? "";
      if (rest.length > lineMax) {
        lines.push(rest);
        rest = "";
      }
      if (lines.length > 0) yield lines.map((line) => `${name}${line}\n`).join("");
    }
    if (rest !== "") yield `${name}${rest}\n`;
  } catch (error) {
    yield `${name}(${error instanceof Error ? error.message : String(error)})\n`;
  }
}

async function* merged(
  sources: readonly AsyncGenerator<string, void>[],
): AsyncGenerator<string, void> {
  const next = async (source: AsyncGenerator<string, void>) => ({
    source,
    result: await source.next(),
  });
  const waiting = new Map(sources.map((source) => [source, next(source)]));
  try {
    while (waiting.size > 0) {
      const { source, result } = await Promise.race(waiting.values());
      if (result.done) {
        waiting.delete(source);
      } else {
        waiting.set(source, next(source));
        yield result.value;
      }
    }
  } finally {
    // Those that wait for a line end with the signal.
    for (const source of sources) void source.return().catch(() => undefined);
  }
}
