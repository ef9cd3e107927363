import { expect, test } from "vitest";
import { patienceMs } from "../../base/testing/patience.ts";
import { Client } from "../../client/index.ts";
import { FaultyLink } from "../../client/testing/faulty-link.ts";
import { Portal } from "../../portal.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

function startTop(endpoints: readonly string[], flags: string[] = [], isTTY = false) {
  const { io, out, err } = testIo({ isTTY });
  const argv = ["cluster", "top", `--endpoints=${endpoints}`, `--command-timeout=${patienceMs}ms`];
  return { exit: runCommandLine([...argv, ...flags], io), out, err };
}

async function top(endpoints: readonly string[], ...flags: string[]): Promise<string> {
  const { exit, out, err } = startTop(endpoints, flags);
  expect(await exit, err()).toBe(0);
  return out();
}

test("reports a member whose advertised URL hangs or leads to another cluster", async () => {
  await using other = await Portal.start({
    memory: true,
    flags: { "initial-cluster-token": "other" },
  });
  await using link = await FaultyLink.to(other.endpoints[0]);
  const flags = { "advertise-client-urls": `http://${link.address}` };
  await using portal = await Portal.start({ memory: true, flags });
  await using client = new Client(portal.endpoints);
  await using otherClient = new Client(other.endpoints);
  await client.put("ours/a", "x");
  await otherClient.put("theirs/a", "x");
  expect(await top(portal.endpoints)).not.toContain("theirs/");
  link.freeze();
  expect(await top(portal.endpoints)).toMatch(/on 1 member,.* ours\//s);
});

test("shows other callers only to root, and restores the terminal after a failure", async () => {
  await using portal = await Portal.start({ memory: true, flags: { "bcrypt-cost": "4" } });
  const { endpoints } = portal;
  await using root = new Client({ endpoints, auth: { name: "root", password: "x" } });
  for (const user of ["root", "guest"]) await root.auth.userAdd(user, { password: "x" });
  await root.auth.userGrantRole("root", "root");
  const live = startTop(endpoints, [], true);
  await expect.poll(live.out).toContain("Press q to quit");
  await root.auth.enable();
  await root.put("private\x1b[31m/a", "x");

  const own = await top(endpoints, "--user=guest:x");
  expect(own).toContain("You see only your own calls");
  expect(own).not.toMatch(/private|root@/);
  expect(await top(endpoints, "--user=root:x", "--window=1m", "-w=table")).toMatch(
    /root@.*private\\x1b\[31m\//s,
  );

  expect(await live.exit).toBe(1);
  expect(live.out().endsWith("\x1b[?7h\x1b[?25h\x1b[?1049l")).toBe(true);
  expect(live.err()).toContain("pass --user");
});

test.each([
  ["--window=2m", "from 1s to 1m"],
  ["--window=soon", "from 1s to 1m"],
  ["--limit=-1", "use 0"],
  ["--sort=size", "bytes"],
  ["/registry/", "no arguments"],
])("rejects %s before it connects", async (flag, advice) => {
  await using link = await FaultyLink.to(undefined);
  link.isRefusing = true;
  const { exit, err } = startTop([link.address], [flag]);
  expect(await exit).not.toBe(0);
  expect(err()).toContain(advice);
});
