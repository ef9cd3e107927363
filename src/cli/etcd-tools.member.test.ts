// Checks what scripts for etcd read from a running member's log and from its status table.

import { expect, onTestFinished, test } from "vitest";
import { AuthFixture } from "../store/server/testing/auth-fixture.ts";
import { runCommandLine } from "./cli.ts";
import { testIo } from "./testing/test-io.ts";

async function start() {
  const fixture = await AuthFixture.start();
  onTestFinished(() => fixture.close());
  return fixture;
}

test("the status table has one row for each endpoint, except in portal's own terminal", async () => {
  const { url } = await start();
  const grepTrue = async (words: string[], isTTY: boolean) => {
    const { io, out } = testIo({ isTTY });
    await runCommandLine([...words, "endpoint", "status", "-w", "table", `--endpoints=${url}`], io);
    return out()
      .split("\n")
      .find((line) => line.includes("true"));
  };
  expect(await grepTrue([], false)).toContain(url);
  expect(await grepTrue(["etcdctl"], true)).toContain(url);
  expect(await grepTrue([], true)).toContain("IS LEADER");
});

test("the log names the leader and the member's ids in etcd's words", async () => {
  const log = (await start()).lines.join("");
  expect(log).toMatch(/"raft\.node: ([0-9a-f]+) elected leader \1 at term 2"/);
  expect(log).toMatch(/"published local member to cluster through raft","local-member-id":"\w+"/);
});

test("etcdctl combines the endpoints before and after a command, whereas portal takes the later ones", async () => {
  const { url } = await start();
  const rowsOf = async (...tool: string[]) => {
    const { io, out } = testIo();
    const [first, second] = [url, `${url}/`].map((one) => `--endpoints=${one}`) as [string, string];
    await runCommandLine([...tool, first, "endpoint", "status", second], io);
    return out().trimEnd().split("\n").length;
  };
  expect([await rowsOf("etcdctl"), await rowsOf()]).toEqual([2, 1]);
});
