// Feeds a dump to a command that the user has given. Nothing else in Portal loads a dump.
//
// A load usually begins by dropping tables. The dump is therefore read twice, first only to verify
// it, which needs no disk space. If the second read fails, the command is hung up without ever
// reading end of file, so that it does not commit half of a dump.

import { createHash } from "node:crypto";
import { errorText } from "../../base/error-text.ts";
import { OperationError } from "../../base/operation-error.ts";
import { type ProgramStreams, streamProgram } from "../../io/process/stream-program.ts";
import { systemClock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import { type CommandStreams, runOnAgent } from "../../scheduler/commands/console/run-on-agent.ts";
import { findWorker } from "../../scheduler/shared/changes/find-worker.ts";
import type { Author } from "../../scheduler/shared/changes/worker-changes.ts";
import { chooseDump, type Dump, dumpPath, listDumps } from "./dumps-catalog.ts";
import { dumpShell } from "./dumps-in-files.ts";
import { type Repository, timeOf } from "./repository.ts";

export interface DumpLoadOptions {
  readonly worker: string;
  /** A shell line that reads the dump from its standard input. */
  readonly line: string;
  readonly to?: string | undefined;
}

export interface DumpLoadDependencies extends Pick<CommandStreams, "onOutput" | "onErrors"> {
  readonly author: Author;
  readonly repository: Repository;
  /** Rejects if the user declines. */
  confirm(dump: Dump): Promise<void>;
}

/** Only the wait for restic counts. The command may take hours to build one index. */
const maxWaitMinutes = 10;

/** Rejects with an OperationError unless the command was given the whole dump and has succeeded. */
export async function loadDump(
  { worker, line, to }: DumpLoadOptions,
  { author, repository, confirm, onOutput, onErrors }: DumpLoadDependencies,
): Promise<Dump> {
  const dump = chooseDump(listDumps(await repository.list(), worker), worker, to);
  if (!(await findWorker(author.store, worker)))
    throw new OperationError(
      `Cannot load the dump: ${worker} is not deployed`,
      "deploy it first, because the command runs with its code and secrets",
    );
  await confirm(dump);
  await readDump(repository, dump).catch((error) => {
    throw new OperationError(
      `Cannot read the dump ${dump.short_id}, so nothing was loaded: ${errorText(error)}`,
      `repeat the command, or choose another dump with --to. \`sudo portal data list ${worker}\` lists them`,
    );
  });
  let sentBytes = 0;
  const failure = (cause: string) =>
    new OperationError(
      `The load has failed: ${cause}`,
      sentBytes > 0
        ? `the database may have a part of the dump. Fix the cause, and repeat the command with --to ${dump.short_id}`
        : undefined,
    );
  const input: CommandStreams["input"] = (send) =>
    readDump(repository, dump, async (bytes) => {
      sentBytes += bytes.length;
      await send(bytes);
    });
  const streams = { input, onOutput, onErrors };
  const exitCode = await runOnAgent(author, worker, [...dumpShell, line], streams).catch((error) =>
    Promise.reject(failure(errorText(error))),
  );
  if (exitCode !== 0) throw failure(`the command exited with code ${exitCode}`);
  if (sentBytes < dump.bytes) throw failure("the command exited before it had read the whole dump");
  const message = `${worker}: loaded the dump of ${timeOf(dump)} (by ${author.by})`;
  await author.events.write([{ kind: "change", worker, message }]);
  return dump;
}

/** Reads a whole dump, and rejects unless it matches its receipt. */
export async function readDump(
  repository: Repository,
  dump: Dump,
  consume?: (bytes: Buffer) => Promise<void>,
): Promise<void> {
  const hash = createHash("sha256");
  const readAll = async ({ output }: ProgramStreams) => {
    for (const chunks = output[Symbol.asyncIterator](); ; ) {
      const next = await waitAtMost(systemClock, maxWaitMinutes * 60_000, chunks.next());
      if (!next) throw new OperationError(`restic returned nothing for ${maxWaitMinutes} minutes`);
      if (next.done) return;
      hash.update(next.value);
      await consume?.(next.value);
    }
  };
  await repository.read(["dump", dump.short_id, dumpPath], (command, options) =>
    streamProgram(command, { env: options?.env }, readAll),
  );
  if (hash.digest("hex") !== dump.sha256)
    throw new OperationError("the dump differs from the output that was saved");
}
