// Merges the members' counts into ranked tables of callers and prefixes. Each member's counts are
// divided by its own window before they are added, because the windows differ.

import { unreachable } from "../../base/assert.ts";
import type { CallerLoad, MemberLoad, PrefixLoad } from "../../client/maintenance.ts";
import { firstLevels } from "../../wire/key-levels.ts";
import { byteStringOf, displayText, utf8ByteString } from "../key-files/byte-string.ts";
import {
  type CallerRow,
  type Load,
  type LoadField,
  type LoadOrder,
  type LoadReport,
  loadFields,
  type PrefixGroup,
  type PrefixRow,
} from "./load-report.ts";

export interface MergeOptions {
  readonly order: LoadOrder;
  /** The limit for the callers, and for the prefixes without their children. */
  readonly maxRows: number;
}

const maxChildren = 3;
/** A third level or a key with less of its parent's load is omitted, so that an even spread adds no rows. */
const minChildShare = 0.1;
/** Keeps the first few calls after a member's start from appearing as a high rate. */
const minWindowMs = 1_000;

/** This is not a byte. It follows the name of a whole key, which can equal that of a prefix. */
const keyMark = "\u0100";

type Score = (load: Load) => number;

export function mergeLoads(
  loads: readonly Omit<MemberLoad, "header">[],
  { order, maxRows }: MergeOptions,
): Omit<LoadReport, "at" | "members" | "missing"> {
  const [byCaller, byPrefix, byKey] = [new LoadTree(), new LoadTree(), new LoadTree()];
  const identities = new Map<string, CallerLoad>();
  for (const { callers, windowMs } of loads) {
    const seconds = Math.max(windowMs, minWindowMs) / 1_000;
    for (const caller of callers) {
      const id = JSON.stringify([caller.name, caller.host, caller.library, caller.others]);
      identities.set(id, caller);
      const add = (path: readonly string[], counts: Load) => {
        byPrefix.add(path, counts, seconds);
        byCaller.add([id, ...path], counts, seconds);
      };
      for (const row of caller.prefixes) {
        const { keys = [] } = row;
        const prefix = byteStringOf(row.prefix);
        const group = prefix.slice(0, firstLevels(row.prefix, 2).length);
        if (prefix === "") {
          // A hot key without a level has no group, so it takes the place of one.
          for (const key of keys) add([nameOf(key)], key);
          const rest = loadOf((field) => keys.reduce((left, key) => left - key[field], row[field]));
          if (loadFields.some((field) => field !== "timeMs" && rest[field] > 0)) add([""], rest);
        } else {
          add(group === prefix ? [group] : [group, prefix], row);
          for (const key of keys) byKey.add([group, nameOf(key)], key, seconds);
        }
      }
    }
  }
  const score = scoreFor(order, byPrefix.load);
  return {
    windowMs: Math.max(0, ...loads.map(({ windowMs }) => windowMs)),
    onlyOwn: loads.some(({ onlyOwn }) => onlyOwn),
    total: byPrefix.rounded(),
    callerCount: byCaller.children.size,
    prefixCount: byPrefix.children.size,
    callers: byCaller
      .busiest(score, maxRows)
      .map(([id, tree]) => callerRow(identities.get(id) as CallerLoad, tree, score)),
    prefixes: byPrefix
      .busiest(score, maxRows)
      .map(([prefix, tree]) => prefixGroup(prefix, tree, byKey.children.get(prefix), score)),
  };
}

/** Escapes a name in the same way as a key. */
export function nameText(name: string): string {
  return displayText(utf8ByteString(name));
}

function callerRow(caller: CallerLoad, tree: LoadTree, score: Score): CallerRow {
  const [group] = tree.busiest(score, 1);
  // A third level describes the caller only if it has most of its parent's load.
  const [prefix = ""] = group?.[1].busiest(score, 1, 0.5)[0] ?? group ?? [];
  return {
    name: nameText(caller.name),
    host: nameText(caller.host),
    library: nameText(caller.library),
    others: caller.others,
    busiestPrefix: displayText(prefix.replace(keyMark, "")),
    ...tree.rounded(),
  };
}

function nameOf({ prefix, isKey }: PrefixLoad): string {
  return byteStringOf(prefix) + (isKey ? keyMark : "");
}

function prefixGroup(
  name: string,
  tree: LoadTree,
  keyTree: LoadTree | undefined,
  score: Score,
): PrefixGroup {
  const children = tree.busiest(score, maxChildren, minChildShare).map(prefixRow);
  const keys = keyTree
    ?.busiest(score, maxChildren)
    .filter(([, key]) => score(key.load) > minChildShare * score(tree.load))
    .map(prefixRow);
  return { ...prefixRow([name, tree]), children, ...(keys?.length && { keys }) };
}

function prefixRow([name, tree]: [string, LoadTree]): PrefixRow {
  const prefix = displayText(name.replace(keyMark, ""));
  return { prefix, ...(name.endsWith(keyMark) && { isKey: true }), ...tree.rounded() };
}

function scoreFor(order: LoadOrder, total: Load): Score {
  switch (order) {
    case "load": {
      // Shares need no exchange rate between a few huge lists and many small calls.
      const measures = (["calls", "bytes", "time"] as const).map((one) => scoreFor(one, total));
      return (load) =>
        Math.max(...measures.map((measure) => measure(load) / (measure(total) || 1)));
    }
    case "bytes":
      return (load) => load.receivedBytes + load.sentBytes;
    case "time":
      return (load) => load.timeMs;
    case "leases":
      return (load) => load.leaseGrants + load.leaseRenewals;
    case "calls":
    case "writes":
    case "watches":
    case "refusals":
      return (load) => load[order];
    default:
      return unreachable(order);
  }
}

/** A sum of rates, which includes the sums of its named children. */
class LoadTree {
  readonly load = loadOf(() => 0);
  readonly children = new Map<string, LoadTree>();

  add([name, ...rest]: readonly string[], counts: Load, seconds: number): void {
    for (const field of loadFields) {
      this.load[field] += field === "watches" ? counts[field] : counts[field] / seconds;
    }
    if (name === undefined) return;
    const child = this.children.get(name) ?? new LoadTree();
    this.children.set(name, child);
    child.add(rest, counts, seconds);
  }

  /** Ranks the children. With `minShare`, a child must exceed that share of this tree's score. */
  busiest(score: Score, count: number, minShare?: number): [string, LoadTree][] {
    const threshold = minShare === undefined ? -1 : minShare * score(this.load);
    return [...this.children]
      .map(([name, tree]) => ({ name, tree, value: score(tree.load) }))
      .filter(({ value }) => value > threshold)
      .sort(
        (a, b) =>
          b.value - a.value || b.tree.load.calls - a.tree.load.calls || (a.name < b.name ? -1 : 1),
      )
      .slice(0, count)
      .map(({ name, tree }) => [name, tree]);
  }

  rounded(): Load {
    return loadOf((field) => Math.round(this.load[field] * 1_000) / 1_000);
  }
}

function loadOf(value: (field: LoadField) => number): Record<LoadField, number> {
  return Object.fromEntries(loadFields.map((field) => [field, value(field)])) as Load;
}
