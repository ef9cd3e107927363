// Tests the service toolkit on a real etcd. It runs the contracts for auth, registries, brokers,
// events, stores and locks. Prints "N passed, N failed".
import { startEtcd } from "./etcd-process.mjs";
import { finish, runTests } from "./support/vitest-run.mjs";

const parts = ["auth", "registry", "broker", "events", "store", "sync"];
const files = parts.map((name) => `test/contracts/${name}.member.test.ts`);
const counts = [];
const etcd = await startEtcd();
try {
  const env = { PORTAL_TEST_STORE: `http://${etcd.endpoint}` };
  const onEtcd = ["-t", "the store at"];
  counts.push(await runTests("toolkit", [...files, ...onEtcd], env));
} finally {
  await etcd.stop();
}
finish(counts);
