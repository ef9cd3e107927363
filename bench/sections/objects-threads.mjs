// The workload of objects-tls.mjs with an I/O thread. It has no baseline of its own.
import { enableUsers, runObjectWorkload } from "../support/object-workload.mjs";

export const title = "Objects with users, mutual TLS and `--io-threads 1`";
export const isPortalOnly = true;

export async function run(context) {
  const store = await context.start({ tls: "mutual", args: ["--io-threads=1"] });
  await enableUsers(store);
  await runObjectWorkload(context, store, { objects: 100_000, updateMs: 5_000 });
}
