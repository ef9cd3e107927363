import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { startTestDashboard } from "../testing/dashboard.ts";

// The test reads the audit log of its own member.
test.skipIf(process.env.PORTAL_TEST_ENDPOINTS)(
  "behind a gRPC proxy, a restricted user's probe leaves no refusal in the audit log",
  async () => {
    const directory = mkdtempSync(join(tmpdir(), "portal-probe-"));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const file = join(directory, "audit.log");
    await probeAsRestrictedUser(file);
    const records = readFileSync(file, "utf8");
    expect(records).toContain("Authenticate");
    expect(records).not.toContain("permission denied");
  },
);

async function probeAsRestrictedUser(auditLog: string): Promise<void> {
  await using dashboard = await startTestDashboard({ "audit-log": auditLog });
  const { auth, cluster } = dashboard.client;
  for (const name of ["root", "eve"]) await auth.userAdd(name, { password: name });
  await auth.userGrantRole("root", "root");
  await auth.enable();
  const session = await dashboard.request("POST", "/api/session", { name: "eve", password: "eve" });
  const [cookie = ""] = String(session.headers["set-cookie"]).split(";");
  const memberList = vi.spyOn(Object.getPrototypeOf(cluster), "memberList");
  onTestFinished(() => memberList.mockRestore());
  memberList.mockResolvedValue({ members: [{ peerUrls: [] }] });
  const { status } = await dashboard.request("GET", "/api/cluster/quorum", undefined, { cookie });
  expect(status).toBe(204);
}
