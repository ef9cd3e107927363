// Implements `portal worker prune`, which deletes unused code and imported secrets.

import { pruneArtifacts } from "../../scheduler/shared/artifacts/artifact-pruner.ts";
import { findWorker, noSuchWorker } from "../../scheduler/shared/changes/find-worker.ts";
import { pruneSecrets } from "../../scheduler/shared/changes/import-secrets.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { processSpecs } from "../../scheduler/shared/model/processes.ts";
import { isAuthError } from "../../scheduler/shared/store/auth-errors.ts";
import type { CommandRun } from "../context/command-run.ts";
import { withOperator } from "./scheduler-run.ts";

export async function prune(run: CommandRun, names: string[]): Promise<void> {
  await withOperator(run, async ({ store }) => {
    const withoutHistory = [...names];
    for (const name of names) {
      const found = await findWorker(store, name);
      if (!found) throw noSuchWorker(name);
      // The history of an app's processes refers to the same code.
      withoutHistory.push(...processSpecs(found.record.spec).map((process) => process.name));
    }
    const deleted = await pruneArtifacts(store, { withoutHistory, mayDelete: () => true });
    const deletedSecrets = await pruneSecrets(store).catch((error) => {
      if (!isAuthError(error)) throw error;
      run.cli.note("Unused secrets remain, because this user may not change all of secrets/.");
      return 0;
    });
    const { revision } = await store.readKeys([keys.uploadFence]);
    if (run.isJson) return run.printJson({ deleted, deletedSecrets, revision });
    await run.cli.print(
      run.cli.spell(
        `unused artifacts deleted: ${deleted}\nunused secrets deleted: ${deletedSecrets}\nTo free their space, discard the history of all keys with \`portal compact --physical ${revision}\`, and then run \`portal defrag --cluster\`.\n`,
      ),
    );
  });
}
