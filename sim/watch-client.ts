// The watch clients of a simulated cluster. Each client watches a key range on one member. If that
// member fails, the client resumes from its next revision on another member. It sometimes stops
// reading for a while, to exercise backpressure.

import type { Random } from "../src/base/random.ts";
import type { MemberReplica } from "../src/store/member/replica/member-replica.ts";
import type { EventRun } from "../src/store/mvcc/watch/event-run.ts";
import type { Watcher, WatchSink } from "../src/store/mvcc/watch/watcher.ts";
import type { ObservedEvent, ObservedWatch } from "./checkers/history.ts";
import type { ClientWorld } from "./clients.ts";
import { bytes, decodeWatchEvent } from "./requests.ts";
import type { ProcessLife } from "./world/process-life.ts";

interface Connection {
  readonly replica: MemberReplica;
  /**
   * The member process at the other end. The client ignores any events after that process has
   * exited.
   */
  readonly life: ProcessLife;
  watcher: Watcher | undefined;
}

const checkIntervalMs = 100;

export class WatchClient {
  readonly name: string;
  readonly #world: ClientWorld;
  readonly #random: Random;
  readonly #range: { readonly key: string; readonly rangeEnd: string | undefined };
  readonly #startRevision: number;
  readonly #events: ObservedEvent[] = [];
  readonly #gaps: { wanted: number; resumed: number }[] = [];
  #nextRevision: number;
  #connection: Connection | undefined;

  constructor(
    name: string,
    world: ClientWorld,
    random: Random,
    range: { readonly key: string; readonly rangeEnd: string | undefined },
  ) {
    this.name = name;
    this.#world = world;
    this.#random = random;
    this.#range = range;
    this.#startRevision = 2;
    this.#nextRevision = 2;
    this.#scheduleCheck();
  }

  seen(completeUpTo: number): ObservedWatch {
    return {
      name: this.name,
      ...this.#range,
      startRevision: this.#startRevision,
      events: this.#events,
      gaps: this.#gaps,
      completeUpTo,
    };
  }

  /**
   * Periodically checks the connection. Connects to a random running member if the current one is
   * gone, and occasionally even if it is not.
   */
  #scheduleCheck(): void {
    const { queue, machines } = this.#world;
    queue.schedule(checkIntervalMs, () => {
      this.#scheduleCheck();
      const current = this.#connection;
      const isAlive = machines.some(({ replica }) => replica === current?.replica);
      if (current && isAlive && !this.#random.chance(0.01)) return;
      if (current && isAlive) current.watcher?.cancel();
      this.#connection = undefined;
      const hasChoice = machines.length > 1;
      const running = machines.filter(
        ({ replica, isPaused }) => replica && !(isPaused && hasChoice),
      );
      if (running.length === 0) return;
      const machine = this.#random.pick(running);
      this.#world.eventLog.note(
        this.name,
        () => `watches on ${machine.name} from revision ${this.#nextRevision}`,
      );
      this.#connect(machine.replica as MemberReplica, machine.life);
    });
  }

  #connect(replica: MemberReplica, life: ProcessLife): void {
    const connection: Connection = { replica, life, watcher: undefined };
    this.#connection = connection;
    const { rangeEnd } = this.#range;
    const spec = {
      key: bytes(this.#range.key),
      rangeEnd: rangeEnd === undefined ? undefined : bytes(rangeEnd === "\0" ? "" : rangeEnd),
      startRevision: this.#nextRevision,
    };
    connection.watcher = replica.watchHub.watch(spec, this.#sink(connection));
  }

  #sink(connection: Connection): WatchSink {
    const isCurrent = () => this.#connection === connection && !connection.life.isOver;
    // Like etcd's client, deliver a revision only after all its fragments have arrived.
    const unfinished: ObservedEvent[] = [];
    const take = (run: EventRun, from: number, to: number, isComplete: boolean): boolean => {
      if (!isCurrent()) return true;
      if (this.#random.chance(0.03)) {
        this.#world.queue.schedule(200, () => {
          if (isCurrent()) connection.watcher?.resume();
        });
        return false;
      }
      for (let i = from; i < to; i++) {
        unfinished.push(decodeWatchEvent(run.buffer.subarray(run.startOf(i), run.startOf(i + 1))));
      }
      for (const event of isComplete ? unfinished.splice(0) : []) {
        this.#events.push(event);
        this.#nextRevision = event.revision + 1;
      }
      return true;
    };
    return {
      maxMeasuredBytes: 0,
      deliver: (run, from, to) => take(run, from, to, true),
      deliverPart: (run, _, isLast) => take(run, 0, run.count, isLast),
      compacted: (compactRevision, damage) => {
        if (!isCurrent()) return true;
        // A watch that damage has cancelled names no revision to continue from, so the client retries.
        if (damage) {
          this.#connection = undefined;
          return true;
        }
        this.#world.eventLog.note(
          this.name,
          () => `watch is canceled by the compaction at revision ${compactRevision}`,
        );
        this.#gaps.push({ wanted: this.#nextRevision, resumed: compactRevision });
        this.#nextRevision = compactRevision;
        this.#connection = undefined;
        return true;
      },
      caughtUp: () => {},
    };
  }
}
