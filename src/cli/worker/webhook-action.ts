// Implements `portal worker webhook`.

import { UsageError } from "../../base/operation-error.ts";
import { webhookRequestSchema } from "../../scheduler/commands/api/operations-api.ts";
import {
  readWebhook,
  removeWebhook,
  setWebhook,
  testWebhook,
} from "../../scheduler/commands/monitoring/webhook.ts";
import { check } from "../../scheduler/shared/model/check.ts";
import type { CommandRun } from "../context/command-run.ts";
import { age } from "./describe.ts";
import { withOperator } from "./scheduler-run.ts";

export interface WebhookFlags {
  readonly off?: boolean;
  readonly test?: boolean;
  readonly resolved?: boolean;
}

export async function webhook(
  run: CommandRun,
  [url, ...others]: string[],
  flags: WebhookFlags,
): Promise<void> {
  if (others.length > 0) throw new UsageError("specify only one URL");
  if (flags.off && (url !== undefined || flags.test)) {
    throw new UsageError("--off cannot be combined with a URL or --test");
  }
  if (flags.off && flags.resolved !== undefined)
    throw new UsageError("--off cannot be combined with --resolved or --no-resolved");
  await withOperator(run, async (author) => {
    if (flags.off) {
      await removeWebhook(author);
      return run.isJson
        ? run.printJson({ removed: true })
        : run.printText("The webhook was removed.");
    }
    if (url !== undefined || flags.resolved !== undefined) {
      const request = url === undefined ? url : check(webhookRequestSchema, { url }, "The webhook");
      await setWebhook(author, request?.url, flags.resolved);
    }
    if (flags.test) await testWebhook(author);
    const view = await readWebhook(author.store);
    if (run.isJson) return run.printJson(view);
    const { origin, changedAt, changedBy, delivered, pending, dropped, lastError } = view;
    const lines = [
      `Alerts go to ${origin}, set ${age(changedAt, Date.now())} ago by ${changedBy}.`,
      `${delivered} delivered, ${pending} pending, ${dropped} dropped.`,
      lastError && `The last attempt failed: ${lastError}.`,
      view.omitsResolved &&
        run.cli.spell(
          "Only failures are sent. `portal worker webhook --resolved` also sends their ends, with the kind `resolved`.",
        ),
      flags.test &&
        run.cli.spell("A test alert was queued. `portal worker webhook` shows the result."),
    ];
    await run.printText(lines.filter(Boolean).join("\n"));
  });
}
