// Implements `portal migrate`: starts the copy, shows its progress, and cuts over on request.

import { InterruptedError, OperationError, UsageError } from "../../base/operation-error.ts";
import { allKeys } from "../../client/kv/key-range.ts";
import { awaitCutover } from "../../operations/mirror/cutover.ts";
import { Migration } from "../../operations/mirror/migration.ts";
import { canResume } from "../../operations/mirror/resume.ts";
import { SideError } from "../../operations/mirror/retry-transient.ts";
import type { CommandRun } from "../context/command-run.ts";
import { globalFlagNames } from "../context/global-options.ts";
import { readLines } from "../terminal/cli-io.ts";
import { onInterrupt } from "../terminal/interrupt.ts";
import { MigrationView } from "./migration-view.ts";
import { secondClusterRun } from "./second-cluster.ts";

export interface MigrateFlags {
  readonly from?: string;
  readonly to?: string;
  readonly cutOver?: boolean;
  readonly replace?: boolean;
}

export async function migrate(
  run: CommandRun,
  args: readonly string[],
  flags: MigrateFlags,
): Promise<void> {
  if (flags.from === undefined || args.length > 0) {
    throw new UsageError(
      "migrate needs --from, the endpoints of the cluster to copy",
      "e.g. portal migrate --from http://10.0.0.1:2379 --to http://10.0.0.9:2379",
    );
  }
  const from = secondClusterRun(run, flags.from, "from", { ...flags });
  const flagNames = { ...globalFlagNames, endpoints: "--to" };
  const to = run.forCluster(flags.to?.split(",") ?? run.globals.endpoints, {
    ...run.globals,
    flagNames,
  });
  const view = new MigrationView(run.cli, run.isJson, to.globals.endpoints);
  await checkBoth(from, to, flags, view);
  await from.withClient((source) =>
    to.withClient(async (destination) => {
      using interruption = onInterrupt();
      const stop = new AbortController();
      const signal = AbortSignal.any([interruption.signal, stop.signal]);
      const migration = new Migration(source, destination, view, signal);
      view.start(migration);
      const request = watchCutoverRequest(run, flags);
      try {
        const running = migration.run();
        running.catch(() => {}); // The race below reports the error.
        const cutOver = awaitCutover({
          migration,
          source,
          destination,
          events: view,
          request,
          signal,
        });
        await Promise.race([cutOver, running.then(() => cutOver)]);
      } catch (error) {
        if (error instanceof SideError) throw new OperationError(error.message, hintFor(error));
        throw error;
      } finally {
        view.stop();
        stop.abort();
      }
      if (interruption.signal.aborted) {
        throw new InterruptedError(
          "interrupted before the cutover: keep the clients on the source",
          "rerun the command to resume, with --replace if it refuses the destination",
        );
      }
    }),
  );
}

/**
 * Checks that both clusters respond, that they are distinct, and that the destination is empty
 * unless --replace is set or an interrupted migration can be resumed.
 */
async function checkBoth(
  from: CommandRun,
  to: CommandRun,
  flags: MigrateFlags,
  view: MigrationView,
): Promise<void> {
  const inspect = (run: CommandRun) =>
    run.withClient(async (client) => {
      const { header, count } = await client.kv.count(allKeys, run.callOptions);
      const users = await client.auth.userList(run.callOptions).then(
        (list) => list.users.length,
        () => 0,
      );
      return { clusterId: header.clusterId, memberId: header.memberId, count, users };
    });
  const source = await inspect(from);
  const destination = await inspect(to);
  const isSame =
    source.clusterId === destination.clusterId && source.memberId === destination.memberId;
  // Two single-member clusters can have the same IDs, so compare the addresses too.
  if (isSame && from.globals.endpoints.join() === to.globals.endpoints.join()) {
    throw new UsageError("--from and --to are the same cluster");
  }
  const resumes = () => to.withClient((copy) => from.withClient((all) => canResume(all, copy)));
  if (destination.count > 0 && !flags.replace && !(await resumes())) {
    throw new OperationError(
      `the destination is not empty: it has ${destination.count} keys`,
      "pass --replace to overwrite it, which deletes the keys that the source does not have",
    );
  }
  if (source.users > 0) {
    view.note(
      "the source has users, but users and roles are not copied; add them at the destination, or migrate with `snapshot save` and `snapshot restore`",
    );
  }
}

/**
 * Returns an object whose `cutOver` becomes true when the user requests the cutover, with
 * --cut-over or by entering "c".
 */
function watchCutoverRequest(run: CommandRun, flags: MigrateFlags): { readonly cutOver: boolean } {
  const request = { cutOver: flags.cutOver ?? false };
  if (request.cutOver) return request;
  void (async () => {
    for await (const line of readLines(run.cli.io.stdin)) {
      if (/^c(ut-?over)?$/i.test(line.trim())) request.cutOver = true;
    }
  })();
  return request;
}

function hintFor(error: SideError): string | undefined {
  switch (error.cause.reason) {
    case "noSpace":
      return "raise the destination's --quota-backend-bytes, run `portal alarm disarm`, then resume with --replace; `portal du` shows what fills a store";
    case "requestTooLarge":
      return "raise the destination's --max-request-bytes to match the source";
    case "permissionDenied":
    case "userEmpty":
      return error.side === "source"
        ? "the user must be able to read all keys, e.g. --from-user root"
        : "the user must be able to write all keys, e.g. --user root";
    default:
      return "rerun the command with --replace to resume";
  }
}
