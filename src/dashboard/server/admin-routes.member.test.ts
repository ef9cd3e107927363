// Tests the routes for exports, imports, users, roles and maintenance.

import { createHash } from "node:crypto";
import { afterAll, describe, expect, test, vi } from "vitest";
import { Status } from "../../base/status.ts";
import { PortalError } from "../../client/index.ts";
import { Maintenance } from "../../client/maintenance.ts";
import type { AccessChange, KeyScope, RolesView } from "../admin-api.ts";
import { isStoreShared, startTestDashboard } from "../testing/dashboard.ts";

// These tests need a store of their own, because they compact it and enable authentication.
describe.skipIf(isStoreShared)("the administration routes", async () => {
  if (isStoreShared) return;
  const dashboard = await startTestDashboard();
  const { client, request } = dashboard;
  const address = await dashboard.listen();
  afterAll(() => dashboard[Symbol.asyncDispose]());
  const change = (body: AccessChange, headers = {}) =>
    request("POST", "/api/access", body, headers);
  const pair = (key: string, value: string) => ({ key: btoa(key), value: btoa(value) });

  test("an export has a safe file name, and another site cannot start a download", async () => {
    const prefix = encodeURIComponent('../a"\r\nb/');
    const { headers } = await request("GET", `/api/export?prefix=${prefix}`);
    expect(headers["content-disposition"]).toMatch(/^attachment; filename="a-b-rev\d+\.json"$/);
    for (const url of ["/api/export", "/api/snapshot"]) {
      const reply = await request("GET", url, undefined, { "sec-fetch-site": "cross-site" });
      expect(reply).toMatchObject({ status: 403, body: { code: "foreign-origin" } });
    }
  });

  test("a comparison includes the value of a secret only on request", async () => {
    await client.put("scheduler/workers/web", JSON.stringify({ spec: { secrets: { A: "db" } } }));
    await client.put("db", "hunter1");
    const compare = async (reveal: boolean) => {
      const body = { pairs: [pair("db", "hunter2")], reveal };
      return JSON.stringify((await request("POST", "/api/import/compare", body)).body);
    };
    expect(await compare(false)).toContain("(hidden)");
    expect(await compare(false)).not.toContain("hunter");
    expect(await compare(true)).toContain("hunter1");
  });

  test.each(["fails", "ends early", "is damaged"])(
    "a download fails if the snapshot %s",
    async (fault) => {
      const part = { bytes: Buffer.alloc(512), remainingBytes: 512, version: "" };
      const spy = vi
        .spyOn(Maintenance.prototype, "snapshot")
        .mockImplementation(async function* () {
          yield part;
          if (fault === "fails") throw new PortalError(Status.UNAVAILABLE, "connection reset");
          if (fault === "ends early") return;
          yield { ...part, remainingBytes: 0 };
          yield { ...part, remainingBytes: 0, bytes: createHash("sha256").digest() };
        });
      const download = fetch(`${address}/api/snapshot`).then((reply) => reply.arrayBuffer());
      await expect(download.finally(() => spy.mockRestore())).rejects.toThrow();
    },
  );

  test("the number of downloads is limited, and an abandoned one releases the store", async () => {
    const signals: (AbortSignal | undefined)[] = [];
    const spy = vi
      .spyOn(Maintenance.prototype, "snapshot")
      .mockImplementation(async function* (options) {
        signals.push(options?.signal);
        yield { bytes: Buffer.alloc(512), remainingBytes: 512, version: "" };
        await new Promise((resolve) => options?.signal?.addEventListener("abort", resolve));
      });
    const replies: Response[] = [];
    for (let i = 0; i < 4; i++) replies.push(await fetch(`${address}/api/snapshot`));
    spy.mockRestore();
    expect((await request("GET", "/api/snapshot/check")).status).toBe(503);
    for (const reply of replies) await reply.body?.cancel();
    await expect.poll(() => signals.filter((signal) => signal?.aborted).length).toBe(4);
    expect((await request("GET", "/api/export/preview")).status).toBe(200);
  });

  test("the check before a snapshot reports the member's refusal", async () => {
    // The check passes if a busy member does not respond in time.
    await expect
      .poll(async () => (await request("GET", "/api/snapshot/check")).body)
      .toMatchObject({ message: expect.stringContaining("in-memory member") });
  });

  test("a compaction explains a revision that is too old or too new", async () => {
    const { revision } = await client.put("a", "1");
    const compact = (revision: number) => request("POST", "/api/compact", { revision });
    expect((await compact(revision)).status).toBe(204);
    expect(JSON.stringify((await compact(revision)).body)).toContain("already been discarded");
    expect(JSON.stringify((await compact(revision + 1)).body)).toContain("has not reached");
  });

  test("every kind of permission is listed as it was granted, and can be revoked", async () => {
    const scopes: KeyScope[] = [
      { kind: "all" },
      { kind: "key", key: "a\\xff" },
      { kind: "prefix", key: "b/" },
      { kind: "range", key: "c", end: "e" },
      { kind: "from", key: "f" },
    ];
    const role = "kinds";
    const listed = async () =>
      ((await request("GET", "/api/roles?search=KIND")).body as RolesView).roles[0]?.permissions;
    const grant = (scope: KeyScope) =>
      change({ action: "grant-permission", role, type: "write", scope });
    await change({ action: "add-role", role });
    for (const scope of scopes) await grant(scope);
    expect((await grant({ kind: "range", key: "b", end: "a" })).status).toBe(400);
    expect((await grant({ kind: "prefix", key: "" })).status).toBe(400);
    expect(await listed()).toEqual(scopes.map((scope) => ({ type: "write", scope })));
    for (const scope of scopes) await change({ action: "revoke-permission", role, scope });
    expect(await listed()).toEqual([]);
  });

  test("with authentication, every route has only the caller's permissions", async () => {
    for (const [user, role] of Object.entries({ root: "root", ops: "root", ann: "app" })) {
      await change({ action: "add-user", user, password: "secret" });
      await change({ action: "add-role", role });
      await change({ action: "grant-role", user, role });
    }
    await client.auth.roleGrantPermission("app", "read", { prefix: "app/" });
    await client.put("scheduler/agents/one", "{}");
    await client.put("scheduler/accesses/one", JSON.stringify({ user: "user ann" }));
    await client.auth.enable();
    const as = (user: string) => ({ authorization: `Basic ${btoa(`${user}:secret`)}` });
    for (const [method, url, body] of [
      ["GET", "/api/users"],
      ["GET", "/api/roles"],
      ["GET", "/api/snapshot"],
      ["GET", "/api/export?prefix=db"],
      ["GET", "/api/export/preview?prefix=db"],
      ["POST", "/api/import/compare", { pairs: [pair("db", "")] }],
      ["POST", "/api/compact", { revision: 1 }],
      ["POST", "/api/access", { action: "grant-role", user: "ann", role: "root" }],
    ] as const) {
      expect([url, (await request(method, url, body, as("ann"))).status]).toEqual([url, 403]);
      expect([url, (await request(method, url, body)).status]).toEqual([url, 401]);
    }
    const writes = [{ ...pair("app/a", "1"), expected: 0 }];
    expect((await request("POST", "/api/import/write", { writes }, as("ann"))).body).toMatchObject({
      outcomes: ["unwritten"],
      failure: { code: "forbidden" },
    });

    for (const lockout of [
      { action: "delete-user", user: "ops" },
      { action: "revoke-role", user: "ops", role: "root" },
    ] as const) {
      expect((await change(lockout, as("ops"))).body).toMatchObject({ code: "lockout" });
    }
    const deleteAnn = { action: "delete-user", user: "ann" };
    const preview = await request("POST", "/api/access/preview", deleteAnn, as("ops"));
    expect(JSON.stringify(preview.body)).toContain("agent one");
    expect((await change({ action: "delete-user", user: "ops" }, as("root"))).status).toBe(204);
  });
});
