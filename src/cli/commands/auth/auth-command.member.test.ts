import { afterAll, beforeAll, expect, test } from "vitest";
import { Portal } from "../../../portal.ts";
import { keys, plannerElection } from "../../../scheduler/shared/model/keys.ts";
import { runCommandLine } from "../../cli.ts";
import { testIo } from "../../testing/test-io.ts";

let portal: Portal;
beforeAll(async () => {
  portal = await Portal.start({ memory: true });
});
afterAll(() => portal.close());

/** Runs a command. With an `answer` it simulates a terminal, and without one a script. */
async function run(line: string, answer?: string) {
  const isTTY = answer !== undefined;
  const { io, out, err } = testIo({
    env: { PORTAL_ENDPOINTS: portal.endpoints.join(",") },
    stdin: answer ?? "",
    isTTY,
  });
  Object.assign(io.stdin, { isTTY });
  const exitCode = await runCommandLine(line.split(" "), io);
  return { exitCode, out: out(), err: err() };
}

test("a password may end with a line break, whether or not the stored one does", async () => {
  await using own = await Portal.start({ memory: true, flags: { "bcrypt-cost": "4" } });
  const exitCodeOf = async (line: string) =>
    (await run(`${line} --endpoints=${own.endpoints}`)).exitCode;
  const setup = ["user add root:plum", "user add ann:pear\n", "user grant-role ann root"];
  for (const line of [...setup, "auth enable"]) expect(await exitCodeOf(line)).toBe(0);
  for (const user of ["root:plum\n", "root:plum\r\n", "ann:pear\n"])
    expect(await exitCodeOf(`get a --user ${user}`)).toBe(0);
  for (const user of ["root:pear\n", "ann:pear"])
    expect(await exitCodeOf(`get a --user ${user}`)).not.toBe(0);
});

test("auth enable lists the clients that will lose access, and does not prompt in a script", async () => {
  const { client } = portal;
  const comesAs = { known: "user root", anonymous: "", deleted: "user ann", released: undefined };
  for (const [agent, user] of Object.entries(comesAs)) {
    await client.put(keys.agent(agent), "{}");
    if (user !== undefined) await client.put(keys.access(agent), JSON.stringify({ user }));
  }
  await client.put(`${plannerElection}/1`, "transfer here:1");
  await client.put(`${plannerElection}/2`, "transfer here:2 as user root");
  expect((await run("user add root:secret")).exitCode).toBe(0);
  const { exitCode, out, err } = await run("auth enable");
  expect({ exitCode, out }).toEqual({ exitCode: 0, out: "Authentication Enabled\n" });
  const named = [...err.matchAll(/^ {2}(agent|transfer) ([^ ]+):/gm)].map(([, , name]) => name);
  expect(named).toEqual(["anonymous", "deleted", "released", "here:1"]);
  expect(err).toMatch(
    /agent anonymous: its workers will keep running.*\n.*agent deleted.*\n.*agent released: its workers will stop/,
  );
  expect(err).toContain("--user NAME");
  expect((await run("auth disable --user root:secret")).exitCode).toBe(0);
});

test("auth enable prints no warning if no client loses access", async () => {
  await portal.client.delete({ prefix: "scheduler/" });
  const { exitCode, err } = await run("auth enable");
  expect({ exitCode, err }).toEqual({ exitCode: 0, err: "" });
});

test("on a terminal, a change that locks clients out lists them and asks for confirmation", async () => {
  const asRoot = (line: string, answer?: string) => run(`${line} --user root:secret`, answer);
  await asRoot("auth disable");
  const { client } = portal;
  await client.put(keys.agent("one"), "{}");
  await client.put(keys.access("one"), JSON.stringify({ user: "user ann" }));
  await client.put("/micro/registry/orders/orders-1", "{}");
  const lease = await client.lease(600);
  lease.release();
  await client.put("proxies/127.0.0.1:23790", "{}", { lease: lease.id });
  for (const line of [
    "user add ann:word",
    "role add agent",
    "role grant-permission agent read other",
    "user grant-role ann agent",
  ])
    await run(line);
  const refused = await run("auth enable", "\n");
  expect(refused.err).toMatch(/agent one: .*service orders.*proxies\/127.0.0.1:23790.*--yes/s);
  expect([refused.exitCode, (await client.auth.status()).enabled]).toEqual([1, false]);
  await run("role grant-permission agent readwrite scheduler --prefix");
  expect(await run("auth enable", "y\n")).toMatchObject({
    exitCode: 0,
    err: expect.not.stringContaining("agent one"),
  });
  for (const line of [
    "user delete ann",
    "user passwd ann --interactive=false",
    "user revoke-role ann agent",
    "role delete agent",
    "role revoke-permission agent scheduler --prefix",
  ]) {
    expect(await asRoot(line, "no\n"), line).toMatchObject({
      exitCode: 1,
      err: expect.stringContaining("agent one: its workers will keep running"),
    });
  }
  expect(await asRoot("role revoke-permission agent other", "")).toMatchObject({
    exitCode: 0,
    err: "",
  });
  expect((await asRoot("user delete ann --yes", "")).exitCode).toBe(0);
});
