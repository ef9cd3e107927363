// Shares one live view of the store among all watchers with the same token. Each change is
// serialized once and sent to all of them. Nothing is buffered for a slow reader beyond its
// connection's own buffer.

import { LiveView } from "../../../client/watch/live-view.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import type { EventView } from "../../commands/api/api.ts";
import type { WatchEvents } from "../../commands/api/monitoring-api.ts";
import { agentViews } from "../../commands/view/agent-view.ts";
import { eventView } from "../../commands/view/history-view.ts";
import { workerViews } from "../../commands/view/worker-view.ts";
import { ClusterState, clusterStatePrefixes } from "../../planner/state/cluster-state.ts";
import { prefixes } from "../../shared/model/keys.ts";
import { isAuthError } from "../../shared/store/auth-errors.ts";
import type { KeyChange, Store } from "../../shared/store/store.ts";
import { StoreProbe } from "./store-probe.ts";

export interface FeedReader {
  send(text: string): void;
  end(): void;
}

const flushMs = 300;
/** Largest fraction of the time that is spent on serializing changes. */
const maxDutyCycle = 0.1;
const pollMs = 1_000;
const heartbeatMs = 15_000;
const eventsInSnapshot = 100;

export class WatchFeeds {
  readonly #clock: Clock;
  readonly #feeds = new Map<string, WatchFeed>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get readers(): number {
    return [...this.#feeds.values()].reduce((sum, { readers }) => sum + readers.size, 0);
  }

  /**
   * Sends the reader a snapshot as soon as one is available, and then all changes. Returns a
   * function that unsubscribes.
   */
  add(token: string, store: Store, reader: FeedReader): () => void {
    const feed = this.#feeds.get(token) ?? new WatchFeed(store, this.#clock);
    this.#feeds.set(token, feed);
    feed.add(reader);
    return () => {
      feed.readers.delete(reader);
      if (feed.readers.size > 0 || this.#feeds.get(token) !== feed) return;
      this.#feeds.delete(token);
      void feed.close();
    };
  }

  async close(): Promise<void> {
    const feeds = [...this.#feeds.values()];
    this.#feeds.clear();
    await Promise.all(feeds.map((feed) => feed.close()));
  }
}

class WatchFeed {
  readonly readers = new Set<FeedReader>();
  readonly #clock: Clock;
  readonly #view: LiveView;
  readonly #probe: StoreProbe;
  readonly #cluster = new ClusterState();
  readonly #workers = new Set<string>();
  readonly #agents = new Set<string>();
  /** True if an agent has joined or left, which can change the view of every worker. */
  #affectsAllWorkers = false;
  #events: EventView[] = [];
  #isReady = false;
  #flushTimer: Timer | undefined;
  #pollTimer: Timer | undefined;
  #flushedAt = Number.NEGATIVE_INFINITY;
  #pauseMs = 0;
  #heartbeatAt: number;
  #isConnected = true;

  constructor(store: Store, clock: Clock) {
    this.#clock = clock;
    this.#probe = new StoreProbe(store, clock);
    this.#heartbeatAt = clock.now();
    const onChange = (changes: readonly KeyChange[]) => this.#onChanges(changes);
    const watched = [...clusterStatePrefixes, prefixes.events];
    this.#view = new LiveView({ prefixes: watched, onChange }, { store, clock });
    void this.#view.ready.then(() => {
      this.#isReady = true;
      this.#send(this.#snapshot());
    });
    this.#poll();
  }

  add(reader: FeedReader): void {
    this.readers.add(reader);
    if (this.#isReady) reader.send(this.#snapshot());
    if (!this.#isConnected) reader.send(this.#connection());
  }

  async close(): Promise<void> {
    this.#flushTimer?.cancel();
    this.#pollTimer?.cancel();
    for (const reader of this.readers) reader.end();
    this.readers.clear();
    await this.#view.close();
  }

  #snapshot(): string {
    const cluster = this.#cluster;
    const events = [...this.#view.under(prefixes.events).values()];
    return message("snapshot", {
      workers: workerViews(cluster, this.#clock.wallNow()),
      agents: agentViews(cluster),
      events: events
        .slice(-eventsInSnapshot)
        .map(eventView)
        .filter((event) => event !== undefined),
    });
  }

  #onChanges(changes: readonly KeyChange[]): void {
    this.#cluster.apply(changes, this.#clock.wallNow());
    if (!this.#isReady) return;
    for (const { type, entry } of changes) {
      const [kind, first = "", second = ""] = entry.key.slice(prefixes.all.length).split("/");
      if (kind === "events") {
        const event = type === "put" ? eventView(entry) : undefined;
        if (event) this.#events.push(event);
      } else if (kind === "orders" || kind === "states") {
        this.#agents.add(first);
        this.#workers.add(second);
      } else if (kind === "agents" || kind === "drains") {
        this.#agents.add(first);
        this.#affectsAllWorkers ||= type === "delete" || entry.createRevision === entry.modRevision;
      } else {
        this.#workers.add(first);
      }
    }
    const waitMs = Math.max(0, this.#flushedAt + this.#pauseMs - this.#clock.now());
    this.#flushTimer ??= this.#clock.setTimer(waitMs, () => this.#flush(), { unref: true });
  }

  #flush(): void {
    this.#flushTimer = undefined;
    const startedAt = this.#clock.now();
    const cluster = this.#cluster;
    if (this.#affectsAllWorkers) for (const name of cluster.workers.keys()) this.#workers.add(name);
    this.#affectsAllWorkers = false;
    const texts = this.#events.map((event) => message("event", event));
    const changed = workerViews(cluster, this.#clock.wallNow(), this.#workers);
    const workers = new Map(changed.map((view) => [view.name, view]));
    for (const name of this.#workers) {
      const view = workers.get(name);
      texts.push(view ? message("worker", view) : message("worker-gone", { name }));
    }
    const agents = new Map(agentViews(cluster).map((view) => [view.name, view]));
    for (const name of this.#agents) {
      const view = agents.get(name);
      texts.push(view ? message("agent", view) : message("agent-gone", { name }));
    }
    this.#events = [];
    this.#workers.clear();
    this.#agents.clear();
    this.#send(texts.join(""));
    this.#flushedAt = this.#clock.now();
    this.#pauseMs = Math.max(flushMs, (this.#flushedAt - startedAt) / maxDutyCycle);
  }

  /** Reports changes in the store's reachability, and sends periodic heartbeats. */
  #poll(): void {
    this.#pollTimer = this.#clock.setTimer(pollMs, () => this.#poll(), { unref: true });
    const { failure } = this.#view;
    if (isAuthError(failure)) {
      // The token is no longer valid. Clients get the error status when they reconnect.
      for (const reader of this.readers) reader.end();
      return;
    }
    if (this.#isReady) this.#probe.poll();
    const isConnected = (failure ?? this.#probe.failure) === undefined;
    if (isConnected !== this.#isConnected) {
      this.#isConnected = isConnected;
      this.#send(this.#connection());
    }
    if (this.#clock.now() - this.#heartbeatAt < heartbeatMs) return;
    this.#heartbeatAt = this.#clock.now();
    this.#send(": still here\n\n");
  }

  #connection(): string {
    const failure = this.#view.failure ?? this.#probe.failure;
    const text = failure instanceof Error ? failure.message : "";
    return message("store", { connected: this.#isConnected, message: text });
  }

  #send(text: string): void {
    if (text !== "") for (const reader of [...this.readers]) reader.send(text);
  }
}

function message<Name extends keyof WatchEvents>(name: Name, data: WatchEvents[Name]): string {
  return `event: ${name}\ndata: ${JSON.stringify(data)}\n\n`;
}
