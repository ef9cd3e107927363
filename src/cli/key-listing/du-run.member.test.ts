// Tests which entries `portal du` blames for the history, and which keys it reads.

import { expect, onTestFinished, test } from "vitest";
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
    return (out() + err()).replace(/ +/g, " ");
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
  const text = await du("/apps/");
  expect(text.split("\n").slice(0, 4)).toEqual([
    "SIZE KEYS HISTORY ENTRY",
    "10 kB 1 391 kB /apps/noisy/",
    "0 B 0 201 kB /apps/jobs/",
    "50 kB 1 0 B /apps/quiet/",
  ]);
  expect(text).toMatch(/592 kB history listed above `portal compact --physical 122`/);
  expect(await du()).toContain("/apps/ (66% of its history in noisy/)");
  expect(await du("/apps/", "--revisions=3")).toMatch(
    /10 kB 1 10 kB \/apps\/noisy.*complete only for the last 3 revisions/s,
  );
  await client.kv.compact(122);
  expect(await du("/apps/")).toMatch(/ENTRY\n50 kB 1 0 B \/apps\/quiet\/\n10 kB 1 0 B /);
});

test("reads no key outside its prefix", async () => {
  const { client, du, finalRecords } = await start();
  for (const key of ["/apps/a", "/secrets/a"]) await client.put(key, "v");
  await du("/apps/");
  expect(await finalRecords(/Range|Watch/)).toEqual([]);
});
