// The object workload over mutual TLS. The client's certificate names its user.
import { enableUsers, runObjectWorkload } from "../support/object-workload.mjs";

export const title = "Objects with users and mutual TLS";

export async function run(context) {
  const store = await context.start({ tls: "mutual" });
  await enableUsers(store);
  await runObjectWorkload(context, store, { objects: 100_000, updateMs: 5_000 });
}
