import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { withAdminLogin } from "./admin-login.ts";
import { resolveGlobalOptions } from "./global-options.ts";

test("the saved password is used only if the user names no server and no identity", async () => {
  const folder = mkdtempSync(join(tmpdir(), "portal-admin-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, "admin.env");
  const passwordWith = async (env: Record<string, string>) =>
    (await withAdminLogin(resolveGlobalOptions([], env), path)).password;
  expect(await passwordWith({})).toBeUndefined();
  writeFileSync(path, "PORTAL_USER=admin\r\nPORTAL_PASSWORD=secret\r\n");
  expect(await passwordWith({})).toBe("secret");
  for (const name of ["ENDPOINTS", "DISCOVERY_SRV", "USER", "CACERT", "INSECURE_SKIP_TLS_VERIFY"])
    expect(await passwordWith({ [`ETCDCTL_${name}`]: "true" }), name).toBeUndefined();
});
