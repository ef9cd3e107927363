// Delivers the queued alerts to the webhook, oldest first. The leading planner runs it.
//
// The queue is in the store, and each alert enters it in the transaction that handles its cause.
// A change of planner therefore neither loses an alert nor creates it twice. Scheduler events
// could not give that guarantee, because they are written afterwards and may be dropped.
//
// Each attempt is counted in the store before the request is sent, on the condition that this
// process still leads. That bounds the requests for one alert however often the planner changes.
// A planner that dies between the response and the deletion causes one repetition, with the same id.

import { backoffDelayMs } from "../../../base/async/backoff.ts";
import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import type { LiveView } from "../../../client/watch/live-view.ts";
import { delay } from "../../../io/time/delay.ts";
import {
  type AlertRecord,
  alertRecordSchema,
  maxQueuedAlerts,
  type WebhookRecord,
  webhookRecordSchema,
} from "../../shared/model/alerts.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { jsonOf, recordOf } from "../../shared/store/record.ts";
import {
  type Change,
  type Condition,
  type Entry,
  maxCommitSteps,
  type StoreDependencies,
  unchangedKey,
} from "../../shared/store/store.ts";
import type { PostAlert, PostFailure } from "./post-alert.ts";

export interface WebhookSenderDependencies extends StoreDependencies<"commit"> {
  /** Must mirror `alertPrefixes`. */
  readonly view: LiveView;
  /** Holds as long as this process is the planner. */
  readonly isOurs: Condition;
  readonly post: PostAlert;
}

export const alertPrefixes = [prefixes.webhooks, prefixes.alerts] as const;

/** With `retryBackoff`, the attempts for one alert span about 18 minutes. */
export const maxAttempts = 12;
const retryBackoff = { initialMs: 1_000, maxMs: 300_000 } as const;
const storeRetryMs = 1_000;
const maxDeletions = maxCommitSteps - 3;

/** Sends from construction until `close`. */
export class WebhookSender {
  readonly #dependencies: WebhookSenderDependencies;
  readonly #abort = new AbortController();
  readonly #wakeup: AutoResetEvent;
  readonly #running: Promise<void>;
  /** The backoff after a failure. It does not apply to another URL. */
  #pause: { readonly url: string; readonly untilMs: number } | undefined;
  /** The result of a request until it is stored, so that a slow store causes no repetition. */
  #result: { readonly key: string; readonly failure: PostFailure | undefined } | undefined;

  constructor(dependencies: WebhookSenderDependencies) {
    this.#dependencies = dependencies;
    this.#wakeup = new AutoResetEvent(dependencies.clock, this.#abort.signal);
    this.#running = this.#run();
  }

  /** Create revision of the webhook's record, or undefined if there is no webhook. */
  get sinceRevision(): number | undefined {
    return this.#webhook?.entry.createRevision;
  }

  get sendsResolved(): boolean {
    return this.#webhook?.value.sendsResolved === true;
  }

  /** Call this after a key under `alertPrefixes` has changed. */
  wake(): void {
    this.#wakeup.set();
  }

  close(): Promise<void> {
    this.#abort.abort();
    return this.#running;
  }

  get #webhook(): { readonly entry: Entry; readonly value: WebhookRecord } | undefined {
    const entry = this.#dependencies.view.get(keys.webhook);
    const value = entry && recordOf(webhookRecordSchema, entry);
    return entry && value && { entry, value };
  }

  async #run(): Promise<void> {
    const { clock, log } = this.#dependencies;
    const { signal } = this.#abort;
    while (!signal.aborted) {
      try {
        await this.#step();
      } catch (error) {
        log.warn("cannot update the queue of alerts, retrying", { error });
        await delay(clock, storeRetryMs, signal);
      }
    }
  }

  async #step(): Promise<void> {
    const { view, clock } = this.#dependencies;
    const queue = [...view.under(prefixes.alerts).values()];
    const [head] = queue.sort((a, b) => a.createRevision - b.createRevision);
    if (!head) return this.#wakeup.wait();
    const url = this.#webhook?.value.url;
    if (url === undefined) return this.#drop(queue, "there is no webhook");
    const alert = recordOf(alertRecordSchema, head);
    if (!alert) return this.#drop([head], "its record is invalid");
    if (this.#result?.key === head.key) return this.#storeResult(head, alert, this.#result.failure);
    if (queue.length > maxQueuedAlerts) {
      return this.#drop(queue.slice(0, -maxQueuedAlerts), "the queue is full");
    }
    if (alert.attempts >= maxAttempts)
      return this.#drop([head], `${maxAttempts} attempts have failed`);
    const waitMs = this.#pause?.url === url ? this.#pause.untilMs - clock.now() : 0;
    return waitMs > 0 ? this.#wakeup.wait(waitMs) : this.#send(head, alert, url);
  }

  async #send(entry: Entry, alert: AlertRecord, url: string): Promise<void> {
    const { post, clock } = this.#dependencies;
    const { key, modRevision } = entry;
    const { attempts, ...fields } = alert;
    const value = JSON.stringify({ ...jsonOf(entry), attempts: attempts + 1 });
    if (!(await this.#commit([{ key, modRevision }], [{ put: key, value }]))) return;
    // Chat services show `text`, and treat these three characters as markup.
    const text = alert.message
      .replaceAll("&", "&amp;")
      .replaceAll("<", "&lt;")
      .replaceAll(">", "&gt;");
    const body = { id: key.slice(prefixes.alerts.length), ...fields, text };
    const failure = await post(url, body, this.#abort.signal);
    this.#result = { key, failure };
    const isRetried = failure && !failure.isPermanent && attempts + 1 < maxAttempts;
    const untilMs = clock.now() + backoffDelayMs(retryBackoff, attempts);
    this.#pause = isRetried ? { url, untilMs } : undefined;
  }

  async #storeResult(
    entry: Entry,
    { kind }: AlertRecord,
    failure: PostFailure | undefined,
  ): Promise<void> {
    const isStored = await this.#update(
      failure && !failure.isPermanent ? [] : [entry],
      (before) => ({
        delivered: before.delivered + (failure ? 0 : 1),
        dropped: before.dropped + (failure?.isPermanent ? 1 : 0),
        lastError: failure?.message,
      }),
    );
    if (!isStored) return;
    this.#result = undefined;
    if (failure) this.#dependencies.log.warn(`cannot send a ${kind} alert: ${failure.message}`);
  }

  async #drop(entries: readonly Entry[], why: string): Promise<void> {
    const some = entries.slice(0, maxDeletions);
    if (await this.#update(some, ({ dropped }) => ({ dropped: dropped + some.length }))) {
      this.#dependencies.log.warn(`dropped alerts, because ${why}`, { alerts: some.length });
    }
  }

  /** Deletes alerts and updates the webhook's counters in one transaction. */
  #update(
    deleted: readonly Entry[],
    edit: (before: WebhookRecord) => Partial<WebhookRecord>,
  ): Promise<boolean> {
    const key = keys.webhook;
    const entry = this.#dependencies.view.get(key);
    const webhook = this.#webhook;
    const changes: Change[] = deleted.map((alert) => ({ delete: alert.key }));
    if (webhook) {
      const value = JSON.stringify({ ...jsonOf(webhook.entry), ...edit(webhook.value) });
      changes.push({ put: key, value });
    }
    return this.#commit([unchangedKey(key, entry)], changes);
  }

  /** Resolves when the view shows the commit, or after a pause if its conditions failed. */
  async #commit(conditions: readonly Condition[], changes: readonly Change[]): Promise<boolean> {
    const { store, view, isOurs, clock } = this.#dependencies;
    const { committed, revision } = await store.commit([isOurs, ...conditions], changes);
    if (committed) await view.reaches(revision);
    else await delay(clock, storeRetryMs, this.#abort.signal);
    return committed;
  }
}
