// Decides whether an application fared worse on Portal than on etcd.
import { faultMs } from "./faults.mjs";

/**
 * @typedef {import("./application.mjs").Report} Report
 * @typedef {import("./observe.mjs").Pair} Pair
 */

/** An application without a success in this last part of the fault has not found a member that serves. */
const tailMs = 5_000;
/** Fewer successes than this are too few to compare. */
const minSuccesses = 3;
const latencySlackMs = 1_000;

/**
 * Returns a line for each way in which Portal was worse.
 * @type {(pair: Pair) => string[]}
 */
export function findDisadvantages({ portal, etcd }) {
  const failures = Object.entries(portal.failures)
    .filter(([kind]) => !(kind in etcd.failures))
    .map(([kind, { count, atMs, text }]) => `${count} x ${kind} from ${atMs} ms on: ${text}`);
  const delays = kindsOf(portal).flatMap((kind) => compareProgress({ portal, etcd }, kind) ?? []);
  const { members, delayMs } = portal.usage;
  const name = `${portal.client} (${members}${delayMs ? ", late" : ""})`;
  return [...failures, ...delays].map((text) => `${name}: ${text}`);
}

/**
 * Returns whether the writes, reads or events had stopped by the end of the fault.
 * @type {(report: Report) => boolean}
 */
export function isStalled(report) {
  return kindsOf(report).some((kind) => durations(report, kind, tailMs).length === 0);
}

/** @type {(pair: Pair, kind: string) => string | undefined} */
function compareProgress({ portal, etcd }, kind) {
  const lateOnEtcd = durations(etcd, kind, tailMs).length;
  if (lateOnEtcd >= minSuccesses && durations(portal, kind, tailMs).length === 0)
    return `no ${kind} in the last ${tailMs} ms, against ${lateOnEtcd} on etcd`;
  const onEtcd = durations(etcd, kind, faultMs);
  if (onEtcd.length < minSuccesses) return undefined;
  // Calls start at a fixed rate, so their number alone would not show a slower server.
  const limitMs = Math.round(2 * onEtcd[Math.floor(onEtcd.length / 2)] + latencySlackMs);
  const [ours, theirs] = [durations(portal, kind, faultMs), onEtcd].map(
    (all) => all.filter((tookMs) => tookMs <= limitMs).length,
  );
  if (ours >= theirs / 2) return undefined;
  return `${ours} ${kind}s within ${limitMs} ms each, against ${theirs} on etcd`;
}

/**
 * Returns the sorted durations of the successes in the last `windowMs` of the fault.
 * @type {(report: Report, kind: string, windowMs: number) => number[]}
 */
function durations({ successes }, kind, windowMs) {
  return successes
    .filter((it) => it.kind === kind && it.atMs >= faultMs - windowMs && it.atMs < faultMs)
    .map(({ tookMs }) => tookMs)
    .sort((a, b) => a - b);
}

/** @type {(report: Report) => string[]} */
function kindsOf({ usage }) {
  return usage.isSerial ? ["write"] : ["write", "read", "event"];
}
