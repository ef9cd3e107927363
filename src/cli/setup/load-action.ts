// Implements `portal data load`.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import type { Dump } from "../../operations/server-backup/dumps-catalog.ts";
import { loadDump } from "../../operations/server-backup/dumps-load.ts";
import { Repository, timeOf } from "../../operations/server-backup/repository.ts";
import { type CommandRun, confirm } from "../context/command-run.ts";
import { writeOut } from "../terminal/cli-io.ts";
import { age } from "../worker/describe.ts";
import { withOperator } from "../worker/scheduler-run.ts";
import { readServer, requireSettings } from "./data-actions.ts";

export async function load(
  run: CommandRun,
  [worker, line, ...others]: string[],
  flags: { to?: string; yes?: boolean },
): Promise<void> {
  if (!worker || !line?.trim() || others.length > 0)
    throw new UsageError(
      "load needs an app and one command in quotes, which reads the dump from standard input",
      `portal data load shop 'psql -v ON_ERROR_STOP=1 --single-transaction "$DATABASE_URL"'`,
    );
  await readServer();
  const repository = new Repository(await requireSettings(run));
  const { stdin, stdout, stderr } = run.cli.io;
  const announce = async (dump: Dump) => {
    const facts = `${age(Date.parse(dump.time), Date.now())} ago, ${humanBytes(dump.bytes)}`;
    await run.printText(
      `The command will read the dump ${dump.short_id} of ${worker} from ${timeOf(dump)} (${facts}).`,
    );
    run.cli.note(
      "Warning: this can delete every row that was written since. Portal keeps no copy.",
    );
    if (flags.yes) return;
    // Unlike a restore, a load cannot be undone, so a script must also agree explicitly.
    if (!stdin.isTTY || !stderr.isTTY)
      throw new OperationError("nothing was changed", "without a terminal, pass --yes to confirm");
    await confirm(run.cli);
  };
  const dump = await withOperator(run, (author) =>
    loadDump(
      { worker, line, to: flags.to },
      {
        ...{ author, repository, confirm: announce },
        onOutput: (bytes) => writeOut(run.isJson ? stderr : stdout, bytes),
        onErrors: (bytes) => writeOut(stderr, bytes),
      },
    ),
  );
  await run.printText(`Loaded the dump ${dump.short_id} of ${worker}.`);
}
