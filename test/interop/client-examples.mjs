// Runs the example programs and the tests of the client's order, updates and TTLs on a real etcd.
// Prints "N passed, N failed".
import { startEtcd } from "./etcd-process.mjs";
import { finish, runTests } from "./support/vitest-run.mjs";

const files = [
  "test/store-examples.process.test.ts",
  "src/client/connection/call-order.member.test.ts",
  "src/client/kv/update.member.test.ts",
  "src/client/kv/update-batch.member.test.ts",
  "src/client/kv/ttl-leases.member.test.ts",
];
const etcd = await startEtcd();
const env = { PORTAL_TEST_STORE: `http://${etcd.endpoint}` };
const run = runTests("client-examples", [...files, "-t", "the store at"], env);
finish([await run.finally(() => etcd.stop())]);
