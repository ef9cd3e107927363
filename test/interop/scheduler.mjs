// Tests the scheduler with a three-member etcd cluster as its store. It runs the store contract and
// the fault tests, which are the only ones in test/scheduler that can use etcd.
// Prints "N passed, N failed".
import { startCluster } from "../support/cluster.mjs";
import { binary } from "./binaries.mjs";
import { finish, runTests } from "./support/vitest-run.mjs";

const etcdBinary = binary("etcd");
const etcd = await startCluster({ kinds: ["etcd", "etcd", "etcd"], etcdBinary, hasProxies: false });
const counts = [];
try {
  counts.push(
    await runTests(
      "store",
      ["test/contracts/scheduler-store.member.test.ts", "-t", "the store at"],
      {
        PORTAL_TEST_STORE: `http://${etcd.endpoints[0]}`,
      },
    ),
  );
} finally {
  await etcd.stop();
}
counts.push(
  await runTests("disasters", ["test/scheduler/disasters"], { PORTAL_TEST_ETCD: etcdBinary }),
);
finish(counts);
