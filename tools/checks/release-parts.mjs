// The parts of the release check. Each runs on fixed seeds and installs what it needs, so that it can
// be a job of its own. Divide a part that takes over 30 minutes on two cores with warm caches.
import { commits } from "../../test/released/own-tests/commits.mjs";

/** Tests that need Chromium, restic or loop devices are skipped without these packages. */
const packages = "node test/interop/packages.mjs cli dashboard loop-disks server-backup";
/** The exploratory scenarios take no seed, so they belong to the search. */
const interop = "npm test -s -- --project='interop-release*' --exclude='**/*.exploratory.*'";

/** @type {Record<string, string>} The shell command of each part. */
export const releaseParts = {
  workflows: "npm run -s lint:workflows",
  ...Object.fromEntries(
    Object.keys(commits).map((version) => [
      `released-${version}`,
      `${packages} && npm run -s test:released -- ${version}`,
    ]),
  ),
  ...divide("interop", `${packages} && ${interop}`, {
    "etcd-common": ["test/interop/go-suites/common."],
    "etcd-e2e": ["test/interop/go-suites/e2e."],
    "etcd-robustness": ["test/interop/go-suites/robustness."],
    "kubernetes-storage": ["test/interop/go-suites/kubernetes."],
    "client-view": ["test/interop/client-view/"],
    "side-by-side": ["test/interop/side-by-side/"],
  }),
  ...divide("installs", "npm run -s test:install --", { toolchains: ["test/install/toolchains."] }),
  generators: "npm test -s -- --project=generators",
  // Emulating arm64 would take too long.
  ...divide("platforms", "npm run -s test:platforms -- --exclude='**/arm64*'", {
    windows: ["test/platforms/wine."],
  }),
  ...divide("deploy", "npm run -s test:deploy --", {
    "deploy-clusters": ["test/deploy/cluster", "test/deploy/django."],
    "deploy-outages": ["test/deploy/outages", "test/deploy/out-of-memory."],
    "deploy-restores": ["test/deploy/restore", "test/deploy/released."],
    "deploy-kubernetes": ["test/deploy/chart.", "test/deploy/kubeadm."],
  }),
  ...divide("long-tests", `${packages} && npm run -s test:long --`, {
    "long-store": ["src/store/"],
    "long-clusters": ["test/cluster/", "test/kills/"],
    "planted-bugs": ["sim/planted/"],
  }),
  simulator: "npm run -s sim -- --release --rest",
};

/**
 * Divides a Vitest command by the starts of its files' paths. The part `restName` runs all files that
 * no other part selects, so a new file cannot be left out.
 * @type {(restName: string, command: string, starts: Record<string, string[]>) => Record<string, string>}
 */
function divide(restName, command, starts) {
  const exclusions = Object.values(starts)
    .flat()
    .map((start) => `--exclude='${start}${start.endsWith("/") ? "**" : "*"}'`);
  return Object.fromEntries(
    Object.entries({ [restName]: exclusions, ...starts }).map(([name, words]) => [
      name,
      [command, ...words].join(" "),
    ]),
  );
}
