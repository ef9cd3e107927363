import { afterAll, beforeAll, expect, test } from "vitest";
import type { ChangeReply, HistoryView, KeyView, LevelView } from "../api.ts";
import { isStoreShared, startTestDashboard, type TestDashboard } from "../testing/dashboard.ts";

let dashboard: TestDashboard;
let client: TestDashboard["client"];
let root: string;
beforeAll(async () => {
  dashboard = await startTestDashboard();
  ({ client, prefix: root } = dashboard);
});
afterAll(() => dashboard[Symbol.asyncDispose]());

const url = (path: string, query: Record<string, string | number>) =>
  `${path}?${new URLSearchParams(Object.entries(query).map(([name, value]): [string, string] => [name, String(value)]))}`;
const get = async <Body>(path: string, query: Record<string, string | number> = {}) => {
  const { status, body } = await dashboard.request("GET", url(path, query));
  expect({ status, body }).toMatchObject({ status: 200 });
  return body as Body;
};

test("a key that is too long for the dashboard is refused with a remedy", async () => {
  const { status, body } = await dashboard.request(
    "GET",
    url("/api/key", { key: "k".repeat(70_000) }),
  );
  expect(status).toBe(400);
  expect(JSON.stringify(body)).toContain("use the command line");
});

test("lists keys level by level, with counts and pagination, for folders of any size", async () => {
  const names = [
    ...Array.from({ length: 700 }, (_, index) => `big/${String(index).padStart(4, "0")}/x`),
    "a",
    "big",
    "few/1",
    "few/2",
    "z/one/two/three",
    "zz",
  ];
  for (let index = 0; index < names.length; index += 100) {
    await Promise.all(names.slice(index, index + 100).map((name) => client.put(root + name, "1")));
  }
  const top = await get<LevelView>("/api/keys", { prefix: root });
  expect(
    top.entries.map((entry) => [entry.key.slice(root.length), "count" in entry && entry.count]),
  ).toEqual([
    ["a", false],
    ["big", false],
    ["big/", 700],
    ["few/", 2],
    ["z/", 1],
    ["zz", false],
  ]);
  expect(top).toMatchObject({ count: 706 });
  expect(top.next).toBeUndefined();

  const seen: string[] = [];
  let from = `${root}big/`;
  for (;;) {
    const page = await get<LevelView>("/api/keys", { prefix: `${root}big/`, from, limit: 300 });
    seen.push(...page.entries.map(({ key }) => key));
    if (page.next === undefined) break;
    from = page.next;
  }
  expect(seen).toEqual(names.slice(0, 700).map((name) => `${root}${name.slice(0, -1)}`));
  const partly = await get<LevelView>("/api/keys", { prefix: `${root}z` });
  expect(partly.entries.map(({ key }) => key.slice(root.length))).toEqual(["z/", "zz"]);
});

test("changes a key only if it has the expected revision", async () => {
  const key = `${root}edit/größe`;
  const put = (body: object) => dashboard.request("PUT", "/api/key", { key, ...body });
  const created = await put({ expected: 0, text: '{"a":1}' });
  expect(created).toMatchObject({ status: 200, body: { count: 1 } });
  expect(await put({ expected: 0, text: "again" })).toMatchObject({
    status: 409,
    body: { code: "changed", message: `${key} already exists.` },
  });
  const { current } = await get<KeyView>("/api/key", { key });
  expect(current).toMatchObject({ version: 1, value: { text: '{"a":1}', truncated: false } });
  const expected = current!.modRevision;
  expect((await put({ expected, base64: "AAEC/w==" })).status).toBe(200);
  expect((await put({ expected, text: "late" })).status).toBe(409);
  const now = await get<KeyView>("/api/key", { key });
  expect(now.current?.value).toEqual({ bytes: 4, truncated: false, base64: "AAEC/w==" });
  expect((await dashboard.request("DELETE", "/api/key", { key, expected })).status).toBe(409);
  const gone = { key, expected: now.current!.modRevision };
  expect((await dashboard.request("DELETE", "/api/key", gone)).status).toBe(200);
  expect((await get<KeyView>("/api/key", { key })).current).toBeUndefined();
});

test("a key keeps its lease when its value is changed", async () => {
  const key = `${root}leased`;
  const lease = await client.lease(600, { keepAlive: false });
  const { revision } = await client.put(key, "1", { lease });
  await dashboard.request("PUT", "/api/key", { key, expected: revision, text: "2" });
  const view = await get<KeyView>("/api/key", { key });
  expect(view.current).toMatchObject({ lease: lease.id.toString(16), value: { text: "2" } });
  expect(view.leaseTtlSeconds).toBeGreaterThan(500);
  await lease.revoke();
});

test("shows a key's history and restores deleted keys", async () => {
  const key = `${root}past/key`;
  for (const value of ["first", "second"]) await client.put(key, value);
  await client.put(`${root}past/other`, "x");
  const { status, body } = await dashboard.request("DELETE", "/api/key", {
    prefix: `${root}past/`,
  });
  expect([status, body]).toMatchObject([200, { count: 2 }]);
  const { revision } = body as { revision: number };
  const gone = await get<HistoryView>("/api/history", { key });
  expect(gone.entries).toEqual([]);
  const earlier = await get<HistoryView>("/api/history", { key, earlier: "true" });
  expect(earlier.entries).toMatchObject([
    { type: "delete", modRevision: revision },
    { type: "put", version: 2, value: { text: "second" } },
    { type: "put", version: 1, value: { text: "first" } },
  ]);

  await client.put(`${root}past/other`, "newer");
  const restored = await dashboard.request("POST", "/api/restore", {
    prefix: `${root}past/`,
    revision,
  });
  expect(restored.body).toMatchObject({ count: 1, skipped: 1 });
  expect((await client.get(key))?.text).toBe("second");
  expect((await client.get(`${root}past/other`))?.text).toBe("newer");
  const life = await get<HistoryView>("/api/history", { key });
  expect(life).toMatchObject({ entries: [{ type: "put", version: 1 }], compacted: false });
});

test("restores a leased key with its lease, and no key that was deleted again", async () => {
  const prefix = `${root}undo/`;
  const lease = await client.leases.grant({ ttlMs: 600_000 });
  await client.put(`${prefix}leased`, "x", { lease: lease.id });
  await client.put(`${prefix}twice`, "x");
  const { revision } = await client.delete({ prefix });
  await client.put(`${prefix}twice`, "y");
  await client.delete(`${prefix}twice`);
  const { body } = await dashboard.request("POST", "/api/restore", { prefix, revision });
  expect(body).toMatchObject({ count: 1, skipped: 1 });
  expect((await client.get(`${prefix}leased`))?.lease).toBe(lease.id);
  await lease.revoke();
});

test.skipIf(isStoreShared)("names the command that restores compacted keys", async () => {
  await using own = await startTestDashboard();
  await own.client.put("gone/a", "x");
  const { revision } = await own.client.delete({ prefix: "gone/" });
  await own.client.kv.compact(revision);
  expect(await own.request("POST", "/api/restore", { prefix: "gone/", revision })).toMatchObject({
    status: 410,
    body: { hint: `Run: portal revert ${revision} --prefix gone/ --from BACKUPS` },
  });
});

test("pages through the history of a deleted key", async () => {
  const key = `${root}long-past`;
  for (let index = 0; index < 24; index++) await client.put(key, String(index));
  await client.delete(key);
  const first = await get<HistoryView>("/api/history", { key, earlier: "true" });
  const rest = await get<HistoryView>("/api/history", {
    key,
    earlier: "true",
    before: first.before!,
  });
  expect([first.entries.length, rest.entries.length, rest.before]).toEqual([20, 5, undefined]);
  expect(rest.entries.at(-1)).toMatchObject({ value: { text: "0" } });
});

test("downloads a value as an attachment, and restores one that is too large to show", async () => {
  const key = `${root}files/a"\\x0d\\x0a<b>\\xe2\\x80\\xaeü.html`;
  const text = "<script>".repeat(150_000);
  const put = async (body: object) =>
    (await dashboard.request("PUT", "/api/key", { key, ...body })).body as ChangeReply;
  const large = await put({ expected: 0, base64: Buffer.from(text).toString("base64") });
  const small = await put({ expected: large.revision, text: "small" });
  await put({ expected: small.revision, revision: large.revision });
  const { body, headers } = await dashboard.request("GET", url("/api/key/download", { key }));
  expect(body === text).toBe(true);
  expect(headers).toMatchObject({
    "content-type": "application/octet-stream",
    "content-disposition": "attachment; filename*=UTF-8''a_b_%C3%BC.html",
    "cache-control": "no-store",
  });
  expect(await get("/api/key/download", { key, revision: small.revision })).toBe("small");
  const missing = await dashboard.request("GET", url("/api/key/download", { key: `${key}2` }));
  expect(missing.status).toBe(404);
});

test("names the store's limit when it refuses a large value", async () => {
  for (const bytes of [1_700_000, 3_000_000]) {
    const body = {
      key: `${root}huge`,
      expected: 0,
      base64: Buffer.alloc(bytes).toString("base64"),
    };
    expect(await dashboard.request("PUT", "/api/key", body)).toMatchObject({
      status: 400,
      body: { hint: expect.stringContaining("--max-request-bytes") },
    });
  }
});

test("streams changes as they happen", async () => {
  const address = await dashboard.listen();
  const controller = new AbortController();
  const watched = `${root}live/`;
  const reply = await fetch(address + url("/api/watch", { prefix: watched }), {
    signal: controller.signal,
  });
  expect(reply.headers.get("content-type")).toBe("text/event-stream");
  const beat = setInterval(() => client.put(`${watched}a`, "x".repeat(2000)).catch(() => {}), 50);
  let text = "";
  for await (const chunk of reply.body!) {
    text += new TextDecoder().decode(chunk);
    if (text.includes("changes")) break;
  }
  clearInterval(beat);
  controller.abort();
  const data = JSON.parse(/event: changes\ndata: (.*)\n/.exec(text)![1]!);
  expect(data.changes[0]).toMatchObject({
    type: "put",
    key: `${watched}a`,
    value: { bytes: 2000, truncated: true },
  });
});

test("rejects invalid requests with an explanation", async () => {
  const ask = async (...request: Parameters<TestDashboard["request"]>) => {
    const { status, body } = await dashboard.request(...request);
    return [status, (body as { message: string }).message];
  };
  expect(await ask("GET", "/api/key?key=")).toEqual([400, "The key is empty."]);
  expect(await ask("GET", "/api/key?key=a%5Cq")).toMatchObject([
    400,
    expect.stringMatching(/backslash/),
  ]);
  expect(await ask("GET", "/api/keys?limit=x")).toMatchObject([
    400,
    expect.stringMatching(/"limit"/),
  ]);
  expect(await ask("DELETE", "/api/key", { prefix: "" })).toMatchObject([
    400,
    expect.stringMatching(/.+/),
  ]);
  const foreign = { origin: "http://evil.example" };
  expect(await ask("PUT", "/api/key", { key: "a", expected: 0, text: "" }, foreign)).toMatchObject([
    403,
    expect.stringMatching(/Cross-site requests/),
  ]);
  expect(await ask("GET", "/api/keys", undefined, { host: "evil.example" })).toMatchObject([
    421,
    expect.stringMatching(/.+/),
  ]);
});

test("rejects requests with an unknown Host header, however the path is encoded", async () => {
  const ask = async (url: string, headers = {}) =>
    (await dashboard.request("GET", url, undefined, { host: "evil.example", ...headers })).status;
  expect(await ask("/api/keys")).toBe(421);
  expect(await ask("/%61pi/keys")).toBe(421);
  expect(await ask("/api/keys", { cookie: "portal-session=made-up" })).toBe(421);
  expect(await ask("/manage/workers", { authorization: "Bearer made-up" })).toBe(421);
});

test("does not open a watch for a HEAD request", async () => {
  for (const path of ["/api/watch", "/manage/watch"]) {
    expect((await dashboard.request("HEAD", path)).status).toBe(404);
  }
});
