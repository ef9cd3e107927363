import { afterAll, beforeAll, expect, test } from "vitest";
import { Portal } from "../../../portal.ts";
import { HostGuard } from "./host-guard.ts";
import { RequestTokens, rejectCrossSiteChange, sessionCookie, signIn } from "./session.ts";

let portal: Portal;
beforeAll(async () => {
  portal = await Portal.start({ memory: true });
});
afterAll(() => portal.close());

test("resolves a token from a cookie, a Bearer header or Basic credentials, and acts as that user", async () => {
  const { client } = portal;
  const tokens = new RequestTokens(client);
  const tokenOf = (headers: Record<string, string>) => tokens.of({ headers, socket: {} }, "REST");
  expect(await signIn(client, "root", "secret")).toBe("");
  await client.auth.userAdd("root", { password: "secret" });
  await client.auth.userGrantRole("root", "root");
  await client.auth.userAdd("eve", { password: "evil" });
  await client.auth.enable();

  const token = await signIn(client, "root", "secret");
  const [cookie] = sessionCookie(token, false).split(";");
  expect(await tokenOf({ cookie: `other=1; ${cookie}` })).toBe(token);
  expect(await tokenOf({ authorization: `Bearer ${token}` })).toBe(token);
  expect(await tokenOf({ cookie: 'portal-session=a"b' })).toBe("");
  const basic = (text: string) => ({
    authorization: `Basic ${Buffer.from(text).toString("base64")}`,
  });
  const ofBasic = await tokenOf(basic("root:secret"));
  expect(await tokenOf(basic("root:secret"))).toBe(ofBasic);
  await expect(tokenOf(basic("root:wrong"))).rejects.toMatchObject({ reason: "authFailed" });
  // Simulate that the store has rejected the cached token.
  tokens.forget(basic("root:secret"));
  expect(await tokenOf(basic("root:secret"))).not.toBe(ofBasic);

  const root = client.as(ofBasic);
  const watcher = root.watch("a");
  await watcher.ready;
  await root.put("a", "1");
  for await (const event of watcher) {
    expect(event.kv.text).toBe("1");
    break;
  }
  const eve = client.as(await signIn(client, "eve", "evil"));
  await expect(eve.get("a")).rejects.toMatchObject({ reason: "permissionDenied" });
  await expect(eve.watch("a").ready).rejects.toMatchObject({ reason: "permissionDenied" });
  await expect(client.as("").get("a")).rejects.toMatchObject({ reason: "userEmpty" });
  await eve.close();
  expect((await root.get("a"))?.text).toBe("1");
  await root.auth.disable();
});

test("rejects a cross-site change", () => {
  const change = (headers: object) =>
    rejectCrossSiteChange({ method: "POST", headers: { host: "10.0.0.1:2377", ...headers } })?.code;
  expect(change({})).toBeUndefined();
  expect(change({ origin: "http://10.0.0.1:2377" })).toBeUndefined();
  expect(change({ origin: "http://10.0.0.1:8080" })).toBe("foreign-origin");
  expect(change({ origin: "null" })).toBe("foreign-origin");
  expect(change({ "sec-fetch-site": "cross-site" })).toBe("foreign-origin");
  expect(change({ "content-type": "application/json; charset=utf-8" })).toBeUndefined();
  expect(change({ "content-type": "text/plain" })).toBe("not-json");
});

test("accepts an unknown host only with credentials that the store verifies", async () => {
  let enabled = true;
  const header = { revision: 1 } as never;
  const auth = { status: async () => ({ header, enabled, authRevision: 1 }) };
  const checker = (client?: { auth: typeof auth }) => {
    const guard = new HostGuard({ hosts: ["portal.example"], client });
    return async (host: string, headers = {}) =>
      (await guard.refuse({ method: "GET", headers: { host, ...headers } }))?.code;
  };
  const check = checker({ auth });
  for (const host of ["127.0.0.1:2377", "[::1]:2377", "localhost", "Portal.example:80"]) {
    expect(await check(host)).toBeUndefined();
  }
  expect(await check("evil.example:2377")).toBe("unknown-host");
  expect(await check("evil.example", { cookie: "portal-session=abc.1" })).toBeUndefined();

  // With authentication off the store accepts any token, so a malicious page could forge these.
  enabled = false;
  for (const checkOpen of [checker({ auth }), checker()]) {
    expect(await checkOpen("evil.example", { authorization: "Bearer x" })).toBe("unknown-host");
    expect(await checkOpen("evil.example", { cookie: "portal-session=x" })).toBe("unknown-host");
  }
});

test("refuses a change from an unknown host as soon as authentication is disabled", async () => {
  let enabled = true;
  const status = async () => ({ header: { revision: 1 } as never, enabled, authRevision: 1 });
  const guard = new HostGuard({ client: { auth: { status } } });
  const request = { method: "POST", headers: { host: "evil.example", authorization: "Bearer x" } };
  expect(await guard.refuse(request)).toBeUndefined();
  enabled = false;
  expect((await guard.refuse(request))?.code).toBe("unknown-host");
});
