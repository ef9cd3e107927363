// Sets, reads, tests and removes the webhook, for the command line and the HTTP API.

import { randomUUID } from "node:crypto";
import { alertPrefixes } from "../../planner/alerts/webhook-sender.ts";
import type { Author } from "../../shared/changes/worker-changes.ts";
import {
  type AlertRecord,
  maxQueuedAlerts,
  type WebhookRecord,
  webhookRecordSchema,
} from "../../shared/model/alerts.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { recordOf } from "../../shared/store/record.ts";
import { type Entry, putJson, type Store } from "../../shared/store/store.ts";
import type { WebhookView } from "../api/operations-api.ts";

/**
 * Sets the URL and resets the counters. Alerts that are still queued go to the new URL. Without
 * `resolved`, a new URL gets `resolved` alerts, and the present one keeps its choice. Without `url`,
 * the present one stays.
 */
export async function setWebhook(
  { store, by, now, events }: Author,
  newUrl: string | undefined,
  resolved?: boolean,
): Promise<void> {
  const [entry] = (await store.readKeys([keys.webhook])).entries;
  const before = entry && recordOf(webhookRecordSchema, entry);
  const url = newUrl ?? before?.url;
  if (url === undefined) throw noWebhook();
  const sendsResolved = resolved ?? (url !== before?.url || before.sendsResolved === true);
  const change = { changedAt: now(), changedBy: by, delivered: 0, dropped: 0 };
  const record: WebhookRecord = { url, sendsResolved, ...change };
  await store.commit([], [putJson(keys.webhook, record)]);
  const message = `the webhook was set to ${new URL(url).origin} by ${by}`;
  await events.write([{ kind: "change", message }]);
}

/** Removes the webhook. The planner then discards the queued alerts. */
export async function removeWebhook({ store, by, events }: Author): Promise<void> {
  if ((await store.readKeys([keys.webhook])).entries.length === 0) throw noWebhook();
  await store.commit([], [{ delete: keys.webhook }]);
  await events.write([{ kind: "change", message: `the webhook was removed by ${by}` }]);
}

/** Queues a test alert, which takes the same way as a real one. */
export async function testWebhook({ store, by, now }: Author): Promise<void> {
  if ((await readWebhook(store)).pending >= maxQueuedAlerts) {
    throw new ControlError("too-many", "Cannot queue a test alert: the queue is full", {
      hint: "`portal worker webhook` shows why the deliveries fail",
    });
  }
  const at = now();
  const alert: AlertRecord = { at, kind: "test", message: `Test alert from ${by}`, attempts: 0 };
  await store.commit([], [putJson(keys.alert(at, randomUUID()), alert)]);
}

export async function readWebhook(store: Store): Promise<WebhookView> {
  const view = webhookView((await store.read(alertPrefixes)).entries);
  if (!view) throw noWebhook();
  return view;
}

/** `entries` must include the keys under `alertPrefixes`. */
export function webhookView(entries: readonly Entry[]): WebhookView | undefined {
  const entry = entries.find(({ key }) => key === keys.webhook);
  const record = entry && recordOf(webhookRecordSchema, entry);
  if (!record) return undefined;
  const { url, sendsResolved, ...status } = record;
  const pending = entries.filter(({ key }) => key.startsWith(prefixes.alerts)).length;
  return {
    origin: new URL(url).origin,
    ...status,
    pending,
    ...(!sendsResolved && { omitsResolved: true }),
  };
}

function noWebhook(): ControlError {
  return new ControlError("not-found", "No webhook is set", {
    hint: "`portal worker webhook URL` sets one",
  });
}
