import { expect, test } from "vitest";
import { isStoreShared, startTestDashboard } from "../testing/dashboard.ts";

// This test enables authentication, which would break other tests that share the store.
test.skipIf(isStoreShared)(
  "signs in with the store's users and enforces their permissions",
  async () => {
    await using dashboard = await startTestDashboard();
    const { client } = dashboard;
    const session = async (headers = {}) =>
      (await dashboard.request("GET", "/api/session", undefined, headers)).body;
    expect(await session()).toMatchObject({ state: "off" });
    await client.put("public/a", "1");
    await client.put("private/a", "1");
    await client.auth.userAdd("root", { password: "secret" });
    await client.auth.userGrantRole("root", "root");
    await client.auth.userAdd("eve", { password: "evil" });
    await client.auth.roleAdd("reader");
    await client.auth.roleGrantPermission("reader", "read", { prefix: "public/" });
    await client.auth.userGrantRole("eve", "reader");
    await client.auth.enable();

    expect(await session()).toMatchObject({ state: "signed-out" });
    expect(await dashboard.request("GET", "/api/cluster")).toMatchObject({ status: 401 });
    const wrong = { name: "eve", password: "no" };
    expect(await dashboard.request("POST", "/api/session", wrong)).toMatchObject({
      status: 401,
      body: { code: "wrong-password" },
    });
    const signedIn = await dashboard.request("POST", "/api/session", {
      name: "eve",
      password: "evil",
    });
    const cookie = String(signedIn.headers["set-cookie"]);
    expect(cookie).toMatch(/^portal-session=.+; Path=\/; HttpOnly; SameSite=Strict$/);
    const headers = { cookie: cookie.split(";")[0]! };
    expect(await session(headers)).toMatchObject({ state: "signed-in" });
    const ask = (url: string) => dashboard.request("GET", url, undefined, headers);
    expect(await ask("/api/keys?prefix=public/")).toMatchObject({
      status: 200,
      body: { count: 1 },
    });
    expect(await ask("/api/keys?prefix=private/")).toMatchObject({ status: 403 });
    expect(await ask("/api/cluster")).toMatchObject({ status: 200 });
    expect(await ask("/api/cluster/quorum")).toMatchObject({ status: 204 });
    expect(await ask("/api/own-prefixes?name=eve")).toMatchObject({
      body: { prefixes: ["public/"] },
    });
    expect(await ask("/api/own-prefixes?name=root")).toMatchObject({ status: 403 });
    const put = { key: "public/a", expected: 0, text: "x" };
    expect((await dashboard.request("PUT", "/api/key", put, headers)).status).toBe(403);
    const out = await dashboard.request("DELETE", "/api/session", undefined, headers);
    expect(String(out.headers["set-cookie"])).toMatch(
      /^portal-session=;.*Max-Age=0,portal-user=;.*Max-Age=0$/,
    );
  },
);
