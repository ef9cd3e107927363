// Tests which entries `portal du` blames for the history, and which keys it reads.

import { expect, onTestFinished, test, vi } from "vitest";
import { Client } from "../../client/index.ts";
import { auditedMember } from "../../store/api/audit/testing/audited-member.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

async function start() {
  const { fixture, finalRecords } = await auditedMember({ "audit-read-prefixes": "/secrets/" });
  const client = new Client({ endpoints: fixture.url });
  onTestFinished(() => client.close());
  const du = async (...words: string[]) => {
    const { io, out, err } = testIo({ env: { PORTAL_ENDPOINTS: fixture.url } });
    expect(await runCommandLine(["du", "--command-timeout=1m", ...words], io), err()).toBe(0);
    return { out: out().replace(/ +/g, " "), err: err() };
  };
  return { client, du, finalRecords };
}

test("ranks rewritten and deleted keys by their history, until it is compacted", async () => {
  const { client, du } = await start();
  await client.put("/apps/quiet/1", Buffer.alloc(50_000));
  for (let count = 0; count < 40; count++) {
    await client.put("/apps/noisy/status", Buffer.alloc(10_000));
    await client.put(`/apps/jobs/${count}`, Buffer.alloc(5_000));
    await client.delete(`/apps/jobs/${count}`);
  }
  const { out, err } = await du("/apps/");
  expect(out).toContain(
    "SIZE KEYS ENTRY\n50 kB 1 /apps/quiet/\n10 kB 1 /apps/noisy/\n60 kB 2 (total)",
  );
  expect(out).not.toContain("of history");
  expect(err.trim().split("\n")).toEqual([
    "391 kB of history in /apps/noisy/",
    "201 kB of history in /apps/jobs/",
    "592 kB of history in total; `portal compact --physical 122` discards all history",
  ]);
  expect((await du("--history")).out).toContain("of history in /apps/ (66% in noisy/)");
  expect(JSON.parse((await du("/apps/", "--history", "--limit=1", "-w=json")).out)).toMatchObject({
    entries: [{ key: "/apps/quiet/" }],
    history: { entries: [{ kind: "folder", key: "/apps/noisy/" }], isComplete: true },
  });
  expect(await du("/apps/", "--revisions=3")).toEqual({
    out: expect.stringContaining("10 kB of history in /apps/noisy/"),
    err: expect.stringContaining("complete only for the last 3 revisions"),
  });
  await client.kv.compact(122);
  expect((await du("/apps/")).err).toBe("");
});

test("replays nothing for JSON, or while live data fills the store", async () => {
  const { client, du } = await start();
  const watch = vi.spyOn(Client.prototype, "watch");
  onTestFinished(() => watch.mockRestore());
  for (const key of "abca") await client.put(key, Buffer.alloc(300_000));
  await du();
  await client.delete({ prefix: "" });
  await du("-w=json");
  await du("--revisions=0");
  expect(watch).not.toHaveBeenCalled();
  await du();
  expect(watch).toHaveBeenCalled();
});

test("reads no key outside its prefix", async () => {
  const { client, du, finalRecords } = await start();
  for (const key of ["/apps/a", "/secrets/a"]) await client.put(key, "v");
  await du("/apps/", "--history");
  expect(await finalRecords(/Range|Watch/)).toEqual([]);
});
