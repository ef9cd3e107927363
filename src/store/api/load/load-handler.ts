// Serves Maintenance.Load. A user without the root role gets only its own calls, and only the prefixes
// under which it may read every key. It gets no hot keys. The report is built in time slices, because it
// visits every watch.

import type { Steps } from "../../../base/async/steps.ts";
import { emptyBytes, latin1, prefixEnd } from "../../../base/bytes.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { TimeSlicer } from "../../../io/time/time-slicer.ts";
import { typedUnary } from "../../../rpc/grpc/server/typed-service.ts";
import type { RawUnaryHandler } from "../../../rpc/grpc/server-types.ts";
import { type CallerLoad, MaintenanceDefinition, PrefixLoad } from "../../../wire/generated/rpc.ts";
import type { Caller } from "../../member/admission/caller.ts";
import type { Replica } from "../../member/replica/replica.ts";
import type { CallerSource } from "../auth/callers.ts";
import type { TypedHandlers } from "../service-handlers.ts";
import type { LoadHistory } from "./load-history.ts";
import { type CountedKey, LoadInterval } from "./load-interval.ts";
import { type LoadRow, loadCounts } from "./load-row.ts";

/** The open watches of one stream. */
export interface StreamWatches {
  readonly caller: Caller;
  readonly count: number;
  readonly keys: Iterable<CountedKey>;
}

export interface LoadHandlerDependencies {
  readonly replica: Pick<Replica, "auth" | "header">;
  readonly callers: CallerSource;
  readonly history: LoadHistory;
  readonly watches: () => StreamWatches[];
  readonly clock: Pick<Clock, "now">;
}

const defaultWindowMs = 10_000;
const itemsPerStep = 512;
/** A key can be a secret, so it is named only if it was used this often, or moved this many bytes. */
const minKeyUses = 3;
const minKeyBytes = 64 * 1024;

export function loadHandler(dependencies: LoadHandlerDependencies): RawUnaryHandler {
  const { replica, callers, history, watches, clock } = dependencies;
  const load: TypedHandlers<typeof MaintenanceDefinition>["load"] = async (request, call) => {
    const { auth } = replica;
    const info = callers.requireUser(call);
    const onlyOwn = auth.checkAdmin(info) !== undefined;
    const isVisible = ({ caller }: LoadRow | StreamWatches) =>
      !onlyOwn || caller?.user === info?.user;
    const mayRead = (prefix: Buffer) =>
      !auth.checkRange(info, prefix, prefixEnd(prefix) ?? emptyBytes);
    const slicer = new TimeSlicer(clock, call.signal);
    const watchRows = await slicer.run(countWatches(watches().filter(isVisible)));
    const windowMs = request.windowMs > 0 ? request.windowMs : defaultWindowMs;
    const { rows, coveredMs } = history.recent(clock.now(), windowMs);
    return {
      header: replica.header(),
      windowMs: Math.ceil(coveredMs),
      callers: await slicer.run(
        sumRows(rows.filter(isVisible).concat(watchRows), onlyOwn ? mayRead : undefined),
      ),
      onlyOwn,
      namesKeys: !onlyOwn,
    };
  };
  return typedUnary(MaintenanceDefinition.methods.load, load);
}

/** The streams with the most watches come first, so that they get rows of their own. */
function* countWatches(streams: StreamWatches[]): Steps<LoadRow[]> {
  const interval = new LoadInterval(0);
  let visited = 0;
  for (const { caller, keys } of streams.sort((a, b) => b.count - a.count)) {
    for (const { key, isRange } of keys) {
      const end = isRange ? key.length : key.length - 1;
      interval.keyRowOf(caller, key, 0, end, isRange, false).watches++;
      if (++visited % itemsPerStep === 0) yield;
    }
  }
  return interval.rows;
}

interface Sum {
  readonly load: PrefixLoad;
  readonly keys: Map<string, PrefixLoad>;
}

/** Adds up the rows that have the same caller and prefix. Only an administrator has no `mayRead`. */
function* sumRows(rows: LoadRow[], mayRead?: (prefix: Buffer) => boolean): Steps<CallerLoad[]> {
  const sums = new Map<string | undefined, [Caller | undefined, Map<string, Sum>]>();
  for (const [at, row] of rows.entries()) {
    if ((at + 1) % itemsPerStep === 0) yield;
    if (row.keys.length === 0 && loadCounts.every((name) => row[name] === 0)) continue;
    const prefixes = sums.get(row.caller?.id)?.[1] ?? new Map<string, Sum>();
    sums.set(row.caller?.id, [row.caller, prefixes]);
    const prefix = (mayRead?.(row.prefix) ?? true) ? row.prefix : emptyBytes;
    const sum = prefixes.get(latin1(prefix)) ?? {
      load: PrefixLoad.fromPartial({ prefix }),
      keys: new Map(),
    };
    prefixes.set(latin1(prefix), sum);
    for (const part of [row, ...row.keys]) addCounts(sum.load, part);
    for (const key of mayRead ? [] : row.keys) {
      const id = `${key.isKey} ${latin1(key.prefix)}`;
      const load =
        sum.keys.get(id) ?? PrefixLoad.fromPartial({ prefix: key.prefix, isKey: key.isKey });
      sum.keys.set(id, load);
      addCounts(load, key);
    }
  }
  return Array.from(sums.values(), ([caller, prefixes]) => ({
    name: caller?.name ?? "",
    host: caller?.host ?? "",
    library: caller?.library ?? "",
    others: caller === undefined,
    prefixes: Array.from(prefixes.values(), ({ load, keys }) => ({
      ...load,
      keys: [...keys.values()].filter(isHot),
    })),
  }));
}

function addCounts(sum: PrefixLoad, row: LoadRow): void {
  for (const name of loadCounts) sum[name] += row[name];
}

function isHot({ calls, watches, receivedBytes, sentBytes }: PrefixLoad): boolean {
  return Math.max(calls, watches) >= minKeyUses || receivedBytes + sentBytes >= minKeyBytes;
}
