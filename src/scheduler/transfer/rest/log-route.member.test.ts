import { expect, test } from "vitest";
import { startTestDashboard } from "../../../dashboard/testing/dashboard.ts";
import { keys } from "../../shared/model/keys.ts";

test.skipIf(process.env.PORTAL_TEST_ENDPOINTS)(
  "refuses to follow a log for a user who may only read",
  async () => {
    await using dashboard = await startTestDashboard();
    const { client } = dashboard;
    await dashboard.request("POST", "/manage/create", { name: "web", run: { shell: "true" } });
    await client.put(keys.claim("web", "0"), JSON.stringify({ agent: "one" }));
    const texts = { name: "one", identity: "", host: "", version: "", platform: "", labels: {} };
    const totals = { startedAt: 0, reportedAt: 0, cpus: 1, memoryBytes: 1, diskBytes: 1 };
    const usage = { cpuUsed: 0, memoryUsedBytes: 0, diskUsedBytes: 0, load: [0, 0, 0] };
    await client.put(keys.agent("one"), JSON.stringify({ ...texts, ...totals, ...usage }));
    for (const name of ["root", "reader"]) {
      await client.auth.userAdd(name, { password: "secret" });
      await client.auth.roleAdd(name);
      await client.auth.userGrantRole(name, name);
    }
    await client.auth.roleGrantPermission("reader", "read", { prefix: "scheduler" });
    await client.auth.enable();
    const url = `${await dashboard.listen()}/manage/workers/web`;
    const headers = { authorization: `Basic ${btoa("reader:secret")}` };
    expect((await fetch(`${url}/log-sources`, { headers })).status).toBe(200);
    expect((await fetch(`${url}/logs?follow=true`, { headers })).status).toBe(403);
  },
);
