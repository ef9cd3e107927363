// Implements `portal maintenance`.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import { requireNewAgents } from "../../scheduler/shared/changes/check-app.ts";
import { findWorker } from "../../scheduler/shared/changes/find-worker.ts";
import { change } from "../../scheduler/shared/changes/worker-changes.ts";
import { processSpecs } from "../../scheduler/shared/model/processes.ts";
import type { CommandRun } from "../context/command-run.ts";
import { withAuthor } from "../worker/scheduler-run.ts";
import { readFileWith } from "../worker/spec-file.ts";
import { type AppFlags, appNameOf } from "./find-app.ts";

export async function maintenance(
  run: CommandRun,
  words: string[],
  flags: AppFlags & { readonly page?: string },
): Promise<void> {
  const state = words.join(" ");
  if (state !== "on" && (state !== "off" || flags.page))
    throw new UsageError("expected `on`, `on --page FILE` or `off`");
  const page = flags.page ? await readFileWith(flags.page, run.cli.io, String) : "";
  if (Buffer.byteLength(page) > 65_536) throw new UsageError(`${flags.page} is larger than 64 KiB`);
  const app = await appNameOf(run, flags);
  await withAuthor(run, async (author) => {
    if (state === "on") await requireNewAgents(author.store, app, "maintenance");
    const { record } = await change(author, app, undefined, ({ spec }) => {
      if (state === "off") return { maintenance: false };
      if ([spec, ...processSpecs(spec)].some(({ site }) => site)) return { maintenance: page };
      throw new OperationError(`${app} is not a site`, "give it a domain");
    });
    // A Transfer of version 0.3.0 accepts the record, but drops the field.
    if ((await findWorker(author.store, app))?.record.maintenance !== record.maintenance)
      throw new OperationError("the server did not keep the change", "upgrade its Portal");
  });
  if (run.isJson) return run.printJson({ app, isInMaintenance: state === "on" });
  await run.printText(`Maintenance of ${app} is ${state}.`);
}
