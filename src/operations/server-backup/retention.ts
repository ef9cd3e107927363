// Thins out a server's backups, and frees the space that no snapshot needs.
//
// The rules count snapshots, whatever they contain. An app whose data has been missing for months
// would lose its last backup to them, so that one is exempt for as long as the app has data.

import { isDamaged, type Repository, type Snapshot, type Writer, workersIn } from "./repository.ts";
import { jsonArray } from "./restic-output.ts";

const rules = ["--keep-within=2d", "--keep-daily=14", "--keep-weekly=8", "--keep-monthly=6"];
/** The size of a command line is limited. The next day continues. */
const maxForgotten = 1000;

/**
 * Forgets only snapshots with the writer's tags, because those of its predecessor may be all that is
 * left of an app. `workers` are those that have kept data anywhere in the cluster.
 */
export async function thinOut(
  repository: Repository,
  writer: Writer,
  workers: readonly string[],
): Promise<void> {
  const all = await repository.list();
  const selection = ["--group-by=host", `--tag=${writer.tags}`, ...rules];
  const output = await repository.read(["forget", "--dry-run", "--json", ...selection]);
  const groups = jsonArray<{ remove: Snapshot[] | null }>(output) ?? [];
  const expired = new Set(groups.flatMap(({ remove }) => remove ?? []).map((it) => it.short_id));
  const own = all.filter(({ tags }) => writer.tags.every((tag) => tags?.includes(tag)));
  for (const { short_id } of findLastGood(own, workers)) expired.delete(short_id);
  const ids = [...expired].slice(0, maxForgotten);
  if (ids.length > 0) await repository.write(["forget", ...ids], writer);
  // restic refuses to prune while any snapshot lacks data.
  if (!all.some((it) => isDamaged(it) && !ids.includes(it.short_id)))
    await repository.write(["prune"], writer);
}

/** Returns the last intact snapshot with the store, and the last complete one of each worker. */
function findLastGood(snapshots: readonly Snapshot[], workers: readonly string[]): Snapshot[] {
  const good = snapshots.filter((it) => !isDamaged(it) && !it.tags?.includes("unverified"));
  const lastOf = (worker: string) => {
    const having = good.filter((it) => workersIn(it).data.includes(worker));
    // An app whose dump always fails has only incomplete backups.
    return [having.findLast((it) => !workersIn(it).partial.includes(worker)), having.at(-1)];
  };
  const store = good.findLast(({ tags }) => tags?.includes("store"));
  return [store, ...workers.flatMap(lastOf)].filter((it) => it !== undefined);
}
