// Raft drops forwarded proposals during a leadership transfer, so a follower holds them for the
// next leader.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { Portal } from "../../src/portal.ts";
import { freePorts } from "../support/free-ports.mjs";

test("writes at followers are applied exactly once during a leadership transfer and a leader shutdown", async () => {
  const urls = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
  const folder = await mkdtemp(join(tmpdir(), "hand-over-"));
  const start = (url: string, at: number) =>
    Portal.start({
      name: `m${at}`,
      dataDir: join(folder, `m${at}`),
      flags: {
        "initial-cluster": urls.map((one, i) => `m${i}=${one}`).join(","),
        "listen-peer-urls": url,
        "initial-advertise-peer-urls": url,
        "election-timeout": "5000",
      },
    });
  const members = await Promise.all(urls.map(start));
  onTestFinished(async () => {
    for (const member of members) await member.close();
    await rm(folder, { recursive: true });
  });
  for (const how of ["moves", "moves again", "stops"]) {
    const states = await Promise.all(members.map(({ client }) => client.maintenance.status()));
    const at = states.findIndex(({ leader, header }) => leader === header?.memberId);
    const [leader, followers] = [members[at]!, members.toSpliced(at, 1)];
    let [puts, isOver] = [0, false];
    const write = async ({ client }: Portal) => {
      for (; !isOver; puts++) await client.put(how, "");
    };
    const writers = Promise.all(followers.flatMap((one) => Array(8).fill(one)).map(write));
    await expect.poll(() => puts).toBeGreaterThan(30);
    if (how === "stops") await leader.close();
    else await leader.client.maintenance.moveLeader(states[(at + 1) % 3]!.header!.memberId);
    isOver = true;
    await writers;
    expect((await followers[0]!.client.get(how))?.version).toBe(puts);
  }
});
