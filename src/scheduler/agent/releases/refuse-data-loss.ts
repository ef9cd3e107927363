// Decides whether a new release may replace one in which the worker has written files.
//
// Only an update is refused, because the old release then keeps serving. Refusing an automatic
// rollback, or the replacement of a lost instance, would leave nothing running.

import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import {
  findWritten,
  type InstalledRelease,
  isWithin,
} from "../../shared/kept-data/written-files.ts";
import { keys } from "../../shared/model/keys.ts";
import { isApp } from "../../shared/model/processes.ts";
import { deploymentRecordSchema, workerRecordSchema } from "../../shared/model/records.ts";
import { parseKnownPart } from "../../shared/store/record.ts";
import type { Store } from "../../shared/store/store.ts";
import { withoutTolerated } from "../kept-data/compat/tolerated-files.ts";
import type { ReleaseUser } from "./release-users.ts";

/** Returns the kind of worker that the order updates, or undefined if the order is not an update. */
export async function readUpdateKind(
  store: Pick<Store, "readKeys">,
  { worker, generation, spec }: ReleaseUser["order"],
): Promise<"app" | "worker" | undefined> {
  // The deployment of an app's main worker covers those of its processes.
  const main = spec.partOf ?? worker;
  const { entries } = await store.readKeys([keys.worker(main), keys.deployment(main)]);
  const [record, rollout] = [keys.worker(main), keys.deployment(main)].map((key) =>
    entries.find((entry) => entry.key === key),
  );
  const deployment = rollout && parseKnownPart(deploymentRecordSchema, rollout);
  const isSettled = deployment?.state === "succeeded" || deployment?.takesBack !== undefined;
  if (isSettled && (main !== worker || deployment.generation >= generation)) return undefined;
  // The order of a release command does not have the field `processes`.
  const current = record && parseKnownPart(workerRecordSchema, record);
  return isApp(current?.spec ?? spec) ? "app" : "worker";
}

/**
 * Rejects with the remedy if an update would leave data behind in `serving`. Scripts for earlier
 * releases deploy plain workers, so those are refused only for databases. `kept` lists the paths
 * that are kept already, and `keep` those that will be.
 */
export async function refuseDataLoss(
  disk: TreeDisk,
  serving: InstalledRelease,
  kind: "app" | "worker",
  { kept, keep }: { readonly kept: readonly string[]; readonly keep: readonly string[] },
): Promise<void> {
  const isLost = (name: string, isDatabase: boolean) =>
    ![...kept, ...keep].some((it) => isWithin(name, it)) && (kind === "app" || isDatabase);
  const names = await findWritten(disk, withoutTolerated(serving), undefined, isLost);
  if (names.length === 0) return;
  const paths = names.map((name) => name.replace(/\/$/, ""));
  const setting = (field: string, values: readonly string[]) =>
    kind === "app" ? `\`${field}: [${values.join(", ")}]\`` : `--${field} ${values.join(",")}`;
  const add = kind === "app" ? "add to portal.yaml" : "deploy with";
  const text = `the new release would not have what the previous one has written (${names.join(", ")}): ${add} ${setting("keep", [...new Set([...keep, ...paths])])} to carry it over, or ${setting("discard", paths)} if it may be lost`;
  // The worker chooses the file names, and the message reaches terminals.
  throw new Error(text.replace(/\p{Cc}/gu, "?"));
}
