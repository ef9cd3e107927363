// Tests the adapters against the real Keyv, unstorage, express-session and express-rate-limit: on an
// embedded member, on three members whose leader is killed, and on etcd. Arguments go to Vitest.
//
// The packages have a lockfile of their own, so that they do not slow down `npm ci`. Keyv 6 would also
// make it warn on Node 20.
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../tools/support.mjs";
import { installedFromLock } from "../platforms/downloads.mjs";
import { finish, runTests } from "./support/vitest-run.mjs";

const list = join(root, "test/interop/.cache/adapters.txt");
mkdirSync(join(list, ".."), { recursive: true });
writeFileSync(list, "test/interop/adapters/adapters.process.test.mjs");
const env = {
  PORTAL_TEST_LIST: list,
  PORTAL_ADAPTER_PACKAGES: installedFromLock(join(root, "test/interop/adapters")),
};
finish([await runTests("adapters", process.argv.slice(2), env)]);
