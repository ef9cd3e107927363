// Node's real timers, even while a test has replaced them with fakes. A member or client that used
// the fakes would wait forever for the test to advance them.
//
// The source code calls the globals as usual. The library's build redirects those calls to the
// exports of this file (see tools/build/bundles.mjs), so this file must not name the globals
// itself. The originals are captured once, at import. If fakes are already installed by then:
//
// - Jest replaces only the globals of its sandbox, so node:timers is intact.
// - Sinon and Vitest also replace node:timers, but each fake links to a clock that has the original.
// - node:test replaces node:timers and hides the originals, so socket-timers.ts stands in.
//
// `Date` is left alone, because programs pass deadlines to Portal that they compute from it.

import { performance as nodePerformance } from "node:perf_hooks";
import timers from "node:timers";
import promises from "node:timers/promises";
import { promisify } from "node:util";
import { socketTimers } from "./socket-timers.ts";

type Callback = (...args: unknown[]) => void;

/** The clock of @sinonjs/fake-timers, on which the fakes of Jest, Vitest and Sinon are built. */
interface FakeClock {
  nextTick: (callback: Callback, ...args: unknown[]) => void;
  runMicrotasks(): void;
  [original: `_${string}`]: unknown;
}

const host = globalThis.process;
const real = hidesOriginal(timers.setTimeout) ? socketTimers() : timers;
const realSetTimeout = originalOf(real, "setTimeout");
const realNextTick = originalOf(host, "nextTick");
/** The last `process.nextTick` that `keepNodeRunning` has dealt with. */
const seen = { nextTick: realNextTick };

export const clearTimeout = originalOf(real, "clearTimeout");
export const setInterval = originalOf(real, "setInterval");
export const clearInterval = originalOf(real, "clearInterval");
export const queueMicrotask = originalOf(globalThis, "queueMicrotask");
export const hrtime = originalOf(host, "hrtime");
export const performance = { now: nodePerformance.now.bind(nodePerformance) };
export const setImmediate = hidesOriginal(timers.setImmediate)
  ? yieldThen
  : originalOf(timers, "setImmediate");

export function setTimeout(callback: Callback, delayMs?: number, ...args: unknown[]): unknown {
  keepNodeRunning();
  return realSetTimeout(callback, delayMs, ...args);
}

export function nextTick(callback: Callback, ...args: unknown[]): void {
  keepNodeRunning();
  realNextTick(callback, ...args);
}

/**
 * Sinon fakes `process.nextTick` by default, which also stops Node's own sockets and streams. This
 * sends the callbacks that Node schedules to the real queue. Those of the test stay in the fake one.
 *
 * Only the call site tells the two apart. Node and the test call the same function, often from the
 * same async context, so restoring that function or draining the queue would also run the test's.
 */
export function keepNodeRunning(): void {
  if (host.nextTick === seen.nextTick) return;
  seen.nextTick = host.nextTick;
  const clock = clockOf(host.nextTick);
  // Node's modules come from another realm in Jest's sandbox, whose `process` Node does not use.
  if (clock === undefined || !(timers instanceof Object)) return;
  const fakeNextTick = clock.nextTick;
  clock.nextTick = (callback, ...args) => {
    const site: { stack?: string } = {};
    Error.captureStackTrace(site, host.nextTick);
    const isFromNode = /^.*\n.*[( ]node:/.test(site.stack ?? "");
    (isFromNode ? realNextTick : fakeNextTick)(callback, ...args);
  };
  // Node may have scheduled callbacks since the fake was installed.
  realNextTick(() => clock.runMicrotasks());
}

function originalOf<Owner, Name extends keyof Owner & string>(
  owner: Owner,
  name: Name,
): Owner[Name] {
  return (clockOf(owner[name])?.[`_${name}`] as Owner[Name] | undefined) ?? owner[name];
}

/** Node's timer functions have a variant for `util.promisify`, which the fakes of node:test lack. */
function hidesOriginal(timer: object): boolean {
  return !(promisify.custom in timer) && clockOf(timer) === undefined;
}

function clockOf(fake: unknown): FakeClock | undefined {
  return (fake as { clock?: FakeClock } | undefined)?.clock;
}

/** Replaces `setImmediate`. `scheduler.yield` is the one timer that node:test does not fake. */
function yieldThen(callback: Callback, ...args: unknown[]): void {
  void promises.scheduler.yield().then(() => callback(...args));
}
