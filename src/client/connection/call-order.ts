// Keeps the order of one client's calls on a key, even if the application does not await them.
//
// Neither etcd nor a retry preserves the order of requests, and a put with a TTL or an update needs
// several of them. A call therefore waits until the earlier writes of its keys have finished, and a
// write also waits for the earlier reads of those keys. Calls on other keys do not wait.
//
// Strict turns would limit a busy key to one write per round trip. A write that has enough later
// writes behind it is therefore hurried: it waits only until the earlier ones have been sent. Portal
// executes the writes of a connection in order, whereas etcd may swap hurried writes. The last writes
// are never hurried, so the key ends with the right value on both. A read never misses an earlier
// write, but it may see a later one that was hurried.

import { withResolvers } from "../../base/async/with-resolvers.ts";
import { latin1 } from "../../base/bytes.ts";
import { SortedKeys } from "../../base/collections/sorted-keys.ts";

/** A key, or a range if `rangeEnd` is not empty, as in a request. */
export interface Keys {
  readonly key?: Uint8Array | undefined;
  readonly rangeEnd?: Uint8Array | undefined;
}

export interface Access {
  readonly reads?: readonly Keys[];
  readonly writes?: readonly Keys[];
}

/** The unfinished calls on one key or range. `end` is undefined if a range has no upper bound. */
interface Lane {
  readonly start: string;
  readonly end: string | undefined;
  lastWrite?: Turn;
  /** The reads that were called after the last write. */
  readonly reads: Set<Turn>;
  /** The functions that hurry the latest writes. */
  readonly hurries: (() => void)[];
  strictWrites: number;
  /** While this is positive, reads do not wait for the lane's writes. */
  readPasses: number;
  calls: number;
}

/** The calls in one lane that a turn waits for. */
interface Obstacle {
  readonly write: Turn | undefined;
  readonly reads: readonly Turn[];
  /** Resolves once it is enough that `write` has been sent. */
  readonly hurried: Promise<void> | undefined;
}

/** How many of a key's latest writes keep strict turns. More do if reads can observe the order. */
const strictWrites = { plain: 2, amongReads: 8 };
const emptyKey = new Uint8Array(0);

export class CallOrder {
  /** Called whenever a new call has to wait. */
  onWait: (() => void) | undefined;
  readonly #keys = new Map<string, Lane>();
  readonly #sorted = new SortedKeys();
  /** Every call is compared with each of these, since few range writes are in flight at a time. */
  readonly #ranges = new Map<string, Lane>();

  /** Takes a place behind the conflicting calls. The caller must `finish` the turn. */
  enter({ reads = [], writes = [] }: Access): Turn {
    const [overwritten, met] = [new Set<Lane>(), new Set<Lane>()];
    for (const keys of writes) for (const lane of this.#overlapping(keys)) overwritten.add(lane);
    for (const lane of overwritten) met.add(lane);
    for (const keys of reads)
      for (const lane of this.#overlapping(keys)) if (lane.readPasses === 0) met.add(lane);
    const written = writes.map((keys) => this.#join(keys));
    // A range can take long to read, so its reader does not delay later writes.
    const read = reads.filter((keys) => !keys.rangeEnd?.length).map((keys) => this.#join(keys));
    const obstacles: Obstacle[] = [];
    for (const lane of met) {
      const [write, reads] = [lane.lastWrite, overwritten.has(lane) ? [...lane.reads] : []];
      if (!write && reads.length === 0) continue;
      if (write && write.followers !== "writes") write.followers = writes[0] ? "writes" : "reads";
      obstacles.push({
        write,
        reads,
        hurried: written.includes(lane) ? hurryLater(lane) : undefined,
      });
    }
    const turn = new Turn(obstacles, () => {
      for (const lane of [...written, ...read]) this.#leave(lane, turn);
    });
    for (const lane of read) {
      lane.reads.add(turn);
      lane.strictWrites = strictWrites.amongReads;
    }
    for (const lane of written) {
      lane.reads.clear();
      lane.lastWrite = turn;
    }
    if (!turn.isDue) this.onWait?.();
    return turn;
  }

  /** Runs `work`. Meanwhile, new reads of these keys do not wait for the earlier writes. */
  async passingReads<Result>(keys: readonly Keys[], work: () => Promise<Result>): Promise<Result> {
    const lanes = keys.flatMap((one) => this.#overlapping(one));
    for (const lane of lanes) lane.readPasses++;
    try {
      return await work();
    } finally {
      for (const lane of lanes) lane.readPasses--;
    }
  }

  #overlapping(keys: Keys): Lane[] {
    const [start, end] = boundsOf(keys);
    const names = keys.rangeEnd?.length ? this.#sorted.slice(start, end, this.#keys.size) : [start];
    const lanes = names.map((name) => this.#keys.get(name)).filter((lane) => lane !== undefined);
    for (const lane of this.#ranges.values())
      if (isBefore(start, lane.end) && isBefore(lane.start, end)) lanes.push(lane);
    return lanes;
  }

  #join(keys: Keys): Lane {
    const lanes = keys.rangeEnd?.length ? this.#ranges : this.#keys;
    const [start, end] = boundsOf(keys);
    const name = lanes === this.#keys ? start : JSON.stringify([start, end]);
    let lane = lanes.get(name);
    if (!lane) {
      lane = {
        start,
        end,
        reads: new Set(),
        hurries: [],
        strictWrites: strictWrites.plain,
        readPasses: 0,
        calls: 0,
      };
      lanes.set(name, lane);
      if (lanes === this.#keys) this.#sorted.add(name);
    }
    lane.calls++;
    return lane;
  }

  #leave(lane: Lane, turn: Turn): void {
    lane.reads.delete(turn);
    if (--lane.calls > 0) return;
    if (this.#keys.get(lane.start) !== lane)
      this.#ranges.delete(JSON.stringify([lane.start, lane.end]));
    else if (this.#keys.delete(lane.start)) this.#sorted.delete(lane.start);
  }
}

/** Returns a promise for a new write, which resolves when enough later ones have joined its lane. */
function hurryLater({ hurries, strictWrites }: Lane): Promise<void> {
  return new Promise((resolve) => {
    if (hurries.push(resolve) > strictWrites) hurries.shift()?.();
  });
}

/** A call's place in the order. */
export class Turn {
  /** Resolves when the earlier calls have finished. */
  readonly due: Promise<unknown> | undefined;
  /** Resolves when a request may be sent, which is before `due` if the turn is hurried. */
  readonly ready: Promise<unknown> | undefined;
  isDue = true;
  isFinished = false;
  /** The kind of the later calls that wait for this write. */
  followers: "none" | "reads" | "writes" = "none";
  readonly #sent = withResolvers();
  readonly #finished = withResolvers();
  /** These two also cover the earlier writes, because this call may give up before them. */
  readonly #allSent: Promise<unknown> = this.#sent.promise;
  readonly #allFinished: Promise<unknown> = this.#finished.promise;
  readonly #onFinish: () => void;

  constructor(obstacles: readonly Obstacle[], onFinish: () => void) {
    this.#onFinish = onFinish;
    if (obstacles.length === 0) return;
    const writes = obstacles.flatMap(({ write }) => write ?? []);
    this.#allSent = all([this.#sent.promise, ...writes.map((turn) => turn.#allSent)]);
    this.#allFinished = all([this.#finished.promise, ...writes.map((turn) => turn.#allFinished)]);
    const cleared = obstacles.map(({ write, reads }) =>
      all([write ? write.#allFinished : undefined, ...reads.map((turn) => turn.#finished.promise)]),
    );
    const passable = obstacles.map(({ write, hurried }, at) =>
      hurried
        ? Promise.race([cleared[at], all([hurried, write ? write.#allSent : undefined])])
        : cleared[at],
    );
    this.isDue = false;
    this.ready = all(passable);
    this.due = all(cleared).then(() => {
      this.isDue = true;
    });
  }

  /** Reports that the call's last request has been sent. */
  markSent(): void {
    this.#sent.resolve();
  }

  /** Lets the later calls proceed. Further calls have no effect. */
  finish(): void {
    if (this.isFinished) return;
    this.isFinished = true;
    this.#sent.resolve();
    this.#finished.resolve();
    this.#onFinish();
  }
}

/** Drops the results, because each would otherwise retain those of all earlier calls. */
function all(parts: readonly unknown[]): Promise<void> {
  return Promise.all(parts).then(() => {});
}

function boundsOf({ key = emptyKey, rangeEnd = emptyKey }: Keys): [string, string | undefined] {
  const [start, end] = [latin1(key), latin1(rangeEnd)];
  return [start, end === "" ? `${start}\0` : end === "\0" ? undefined : end];
}

function isBefore(start: string, end: string | undefined): boolean {
  return end === undefined || start < end;
}
