// Lists the projects that run test files of other projects again, with one component replaced. Most
// replace Portal with etcd, to show that the clients need nothing but etcd's API.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/support.mjs";

/** Maps the name of each project to its Vitest options. */
export const reruns = {
  "interop:client-on-etcd": onEtcd(1, [
    "src/client/connection/call-order.member.test.ts",
    "src/client/connection/overlap-burst.member.test.ts",
    "src/client/kv/update-call.member.test.ts",
    "src/client/kv/update-batch.member.test.ts",
    "src/client/kv/update.member.test.ts",
    "src/client/kv/ttl-leases.member.test.ts",
    "test/store-examples.process.test.ts",
  ]),
  "interop-release:services": onEtcd(1, [
    "test/contracts/auth.member.test.ts",
    "test/contracts/broker.member.test.ts",
    "test/contracts/events.member.test.ts",
    "test/contracts/registry.member.test.ts",
    "test/contracts/store.member.test.ts",
    "test/contracts/sync.member.test.ts",
  ]),
  "interop-release:scheduler": onEtcd(3, [
    "test/contracts/scheduler-store.member.test.ts",
    "test/scheduler/disasters.process.test.ts",
  ]),
  // The dashboard's other tests need no store, or need Portal's flags.
  "interop-release:dashboard": onEtcd(3, [
    "src/dashboard/server/cluster-routes.member.test.ts",
    "src/dashboard/server/copy-keys.member.test.ts",
    "src/dashboard/server/key-routes.member.test.ts",
    "src/dashboard/server/search-keys.member.test.ts",
    "src/dashboard/server/secret-keys.member.test.ts",
    "test/dashboard/first-page.process.test.ts",
    "test/dashboard/key-browser.process.test.ts",
  ]),
  // The last test of each of these files enables authentication, and expects a single member.
  "interop-release:dashboard-users": {
    ...onEtcd(1, [
      "src/dashboard/server/session-routes.member.test.ts",
      "test/dashboard/page.process.test.ts",
    ]),
    env: { PORTAL_TEST_ALONE: "1" },
  },
  "interop-release:etcd3": {
    include: existing(["test/interop/etcd3.test.mjs"]),
    setupFiles: ["test/interop/reruns/use-grpc-js-layer.mjs"],
  },
  ...(process.env.PORTAL_TEST_LENGTH === "long" && {
    "interop-release:caddy": {
      include: existing([
        "test/interop/front-door/authority-outage.test.mjs",
        "test/interop/front-door/serving.test.mjs",
        "test/interop/front-door/shared-certificates.test.mjs",
        "test/interop/front-door/site-settings.test.mjs",
      ]),
      env: { PORTAL_TEST_CADDY_VERSION: "2.11.2" },
    },
  }),
};

function onEtcd(etcdMembers, paths) {
  return {
    include: existing(paths),
    setupFiles: ["tools/test/setup.mjs", "test/interop/reruns/use-etcd.mjs"],
    provide: { etcdMembers },
  };
}

/** Vitest ignores a path that matches no file, so a renamed test would silently stop running. */
function existing(paths) {
  const missing = paths.find((path) => !existsSync(join(root, path)));
  if (missing)
    throw new Error(`Cannot rerun ${missing}: the file does not exist. Correct reruns.mjs.`);
  return paths;
}
