// Implements `portal destroy`. Each run looks up what is left of the app, so an interrupted one can
// be repeated. The tokens go first, so that no CI job can deploy the app again in the meantime.
//
// A deploy token may not destroy its app, because that revokes other people's tokens and can delete
// data. It could not finish an interrupted run either, once it had revoked itself.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import { changeData } from "../../scheduler/commands/data/change-data.ts";
import { listTokens, revokeToken } from "../../scheduler/commands/tokens/deploy-tokens.ts";
import type { Goal } from "../../scheduler/commands/view/wait-for-goal.ts";
import {
  archiveSecrets,
  eraseFiles,
  findRemains,
  removeMark,
} from "../../scheduler/commands/workers/app-remains.ts";
import { inStopOrder } from "../../scheduler/shared/changes/apply-workers.ts";
import { type Author, deleteWorker } from "../../scheduler/shared/changes/worker-changes.ts";
import { appOf } from "../../scheduler/shared/model/names.ts";
import type { CommandRun } from "../context/command-run.ts";
import { readLines } from "../terminal/cli-io.ts";
import { awaitGoal } from "../worker/operation-actions.ts";
import { withAuthor } from "../worker/scheduler-run.ts";
import { type AppFlags, appNameOf, rejectArguments } from "./find-app.ts";

interface DestroyFlags extends AppFlags {
  readonly yes?: boolean;
  readonly deleteSecrets?: boolean;
  readonly deleteData?: boolean;
}

export async function destroy(
  run: CommandRun,
  words: string[],
  flags: DestroyFlags,
): Promise<void> {
  rejectArguments(words, "portal destroy --app shop");
  const app = await appNameOf(run, flags);
  await withAuthor(run, async (author) => {
    const { store } = author;
    if (author.isRemote)
      throw new OperationError(
        "a deploy token may not destroy an app",
        `on the server, run \`sudo portal destroy --app ${app}\``,
      );
    const found = await findRemains(store, app);
    const tokens = (await listTokens(store)).filter((token) => token.app === app);
    if (found.users.length > 0) {
      const message = `cannot destroy ${app}: its secrets or data are used by ${found.users.join(", ")}`;
      throw new OperationError(message, "change or delete those workers first");
    }
    const counts = {
      workers: found.workers.length,
      tokens: tokens.length,
      secrets: found.secrets.length,
      data: found.data.length,
    };
    const choice = await confirm(run, app, counts, flags);
    const report = (text: string) => run.printText(`${app}: ${text}`);

    for (const { id } of tokens) await revokeToken(store, id);
    if (tokens.length > 0)
      await report(`revoked the tokens ${tokens.map(({ id }) => id).join(", ")}`);

    // The planner deletes the other processes with the main worker.
    const roots = found.workers.filter(({ partOf }) => !partOf).map(({ name }) => name);
    for (const name of await inStopOrder(store, roots)) await deleteWorker(author, name);

    // A token may have stored more secrets while the user was being asked.
    const { secrets, data } = await findRemains(store, app);
    if (choice.deleteSecrets) {
      for (const { key } of secrets) await store.commit([], [{ delete: key }]);
      await report("deleted its secrets");
    } else if (secrets.length > 0) {
      const current = found.workers.flatMap((spec) => Object.values(spec.secrets));
      const prefix = await archiveSecrets(store, app, secrets, current);
      await report(`moved its secrets to ${prefix}, where no token can read them`);
    }

    await awaitRemoval(run, author, app);
    for (const name of data) {
      if (choice.deleteData) await report(await changeData(author, name, { action: "delete" }));
      else
        await report(`its data is kept; \`${run.cli.name} worker data delete ${name}\` removes it`);
    }
    if (choice.deleteData) await awaitRemoval(run, author, app);
    for (const agent of await eraseFiles(store, app, choice.deleteData === true))
      run.cli.note(
        `Warning: the logs and home directory of ${app} remain on agent ${agent}, which is offline or too old. Unless that machine is gone for good, run this command again when it is online and upgraded.`,
      );
    await removeMark(store, app);
    await (run.isJson
      ? run.printJson({ app, destroyed: true })
      : report(Object.values(counts).some(Boolean) ? "destroyed" : "does not exist"));
  });
}

/** Returns the flags with the user's answers. Throws if the user does not agree. */
async function confirm(
  { cli }: CommandRun,
  app: string,
  counts: Readonly<Record<"workers" | "tokens" | "secrets" | "data", number>>,
  flags: DestroyFlags,
): Promise<DestroyFlags> {
  if (flags.yes || !Object.values(counts).some(Boolean)) return flags;
  if (!cli.io.stdin.isTTY)
    throw new UsageError(`destroying ${app} needs a confirmation`, "pass --yes");
  const answers = readLines(cli.io.stdin);
  const ask = async (question: string) => {
    cli.io.stderr.write(`${question} [y/N] `);
    return /^y(es)?$/i.test((await answers.next()).value?.trim() ?? "");
  };
  try {
    if (
      !(await ask(
        `Destroy ${app}, and revoke its tokens (workers: ${counts.workers}, tokens: ${counts.tokens})?`,
      ))
    )
      throw new OperationError("nothing was changed");
    const deleteData =
      flags.deleteData || (counts.data > 0 && (await ask("Permanently delete its kept data too?")));
    const deleteSecrets =
      flags.deleteSecrets ||
      (counts.secrets > 0 &&
        (await ask("Delete its secrets too? Data or backups may be encrypted with them.")));
    return { deleteData, deleteSecrets };
  } finally {
    await answers.return();
  }
}

/** Waits until the app has no workers and processes, and none of its data is being deleted. */
async function awaitRemoval(run: CommandRun, { store }: Author, app: string): Promise<void> {
  const goal: Goal = ({ workers, data }) => {
    const left = [
      ...[...workers.values()].filter((it) => it.written || it.slots.size > 0).map((it) => it.name),
      ...[...data].filter(([, record]) => record.isDeleting).map(([name]) => name),
    ].filter((name) => appOf(name) === app);
    return left.length > 0 ? { text: `waiting for ${left.join(", ")}`, workers: left } : undefined;
  };
  await awaitGoal(run, store, goal, { wait: true });
}
