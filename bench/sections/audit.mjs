// Compares the CPU time per write with and without an audit log, which is on the disk of the data.
import { randomUUID } from "node:crypto";
import { join } from "node:path";
import { portalScript } from "../../test/support/servers.mjs";
import { requireH2load } from "../support/h2load.mjs";
import { runOverheadWorkload } from "../support/overhead-workload.mjs";
import { Store } from "../support/store.mjs";

export const title = "The audit log";
export const baseline = "Without";
export const prepare = requireH2load;
export const isConcurrent = true;

export async function run(context) {
  const { server, folder, defer } = context;
  const args = server.name === baseline ? [] : [`--audit-log=${join(folder, randomUUID())}`];
  const store = new Store(server.command ?? [portalScript, "server"], folder, { args });
  defer(() => store.stop());
  await store.start();
  await runOverheadWorkload(context, store, { withReads: false });
}
