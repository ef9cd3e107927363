// Runs the dashboard's server tests and browser tests against a real three-member etcd cluster.
// `npm run test:all` runs the same tests against Portal. When run as root, the script installs
// Debian's Chromium if it is missing. Prints "N passed, N failed".
import { startCluster } from "../support/cluster.mjs";
import { binary } from "./binaries.mjs";
import { startEtcd } from "./etcd-process.mjs";
import { ensurePackages } from "./packages.mjs";
import { finish, runTests } from "./support/vitest-run.mjs";

/** Matches the titles of the sign-in tests in the two files below. */
const signInTitles = "signs in with the store's users|signs users in and out";

ensurePackages(["dashboard"]);
const etcd = await startCluster({ kinds: ["etcd", "etcd", "etcd"], etcdBinary: binary("etcd") });
const counts = [];
try {
  const endpoints = etcd.members.map(({ endpoint }) => endpoint).join(",");
  counts.push(
    await runTests("etcd", ["src/dashboard", "src/operations/key-files", "test/dashboard"], {
      PORTAL_TEST_ENDPOINTS: endpoints,
    }),
  );
  counts.push(await runSignIn("src/dashboard/server/session-routes.member.test.ts"));
  counts.push(await runSignIn("test/dashboard/page.process.test.ts"));
} finally {
  await etcd.stop();
}
finish(counts);

/**
 * Runs the sign-in tests of one file against a separate etcd, because they enable authentication.
 */
async function runSignIn(path) {
  const server = await startEtcd();
  try {
    return await runTests("etcd with users", [path, "-t", signInTitles], {
      PORTAL_TEST_ENDPOINTS: server.endpoint,
      PORTAL_TEST_ALONE: "1",
    });
  } finally {
    await server.stop();
  }
}
