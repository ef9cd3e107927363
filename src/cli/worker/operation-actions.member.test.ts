// Tests the daily commands against a real store, without a planner or agent.

import { afterAll, beforeAll, expect, test } from "vitest";
import { Portal } from "../../portal.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

let portal: Portal;
beforeAll(async () => {
  portal = await Portal.start({ memory: true });
  await run("worker create web -e API_KEY=old -- sleep 9");
  await run("worker create none --count 0 -- sleep 9");
  await run("worker create tick --schedule @yearly --time-limit 1m -- sleep 9");
});
afterAll(() => portal.close());

async function run(line: string, stdin = "") {
  const { io, out, err } = testIo({ env: { PORTAL_ENDPOINTS: portal.endpoints.join() }, stdin });
  const exitCode = await runCommandLine(line.split(" "), io);
  return { exitCode, out: out(), err: err() };
}

test.each([
  ["worker restart web/0", 1, "it has not been placed on an agent"],
  ["worker restart web/7", 1, "There is no instance web/7"],
  ["worker restart none", 1, "its count is 0"],
  ["worker restart tick", 1, "`portal worker run tick` starts a run now"],
  ["logs --app web --release", 1, '"web" has no log of a release command'],
  ["logs --app web --build", 1, '"web" has no log of a build command'],
  ["worker run web", 1, "it has no schedule"],
  ["worker set web --time-limit 1s", 128, "applies only to jobs"],
  ["worker webhook --test", 1, "No webhook is set"],
  ["worker webhook --off", 1, "No webhook is set"],
  ["worker webhook ftp://127.0.0.1/", 128, "must be an http or https URL"],
  ["agents drain nobody", 1, 'There is no agent "nobody"'],
  ["agents drain nobody --off", 1, 'There is no agent "nobody"'],
  ["agents rebalance nothing", 1, 'There is no worker "nothing"'],
])("`%s` fails with %i and claims nothing", async (line, exitCode, message) => {
  expect(await run(line)).toEqual({ exitCode, out: "", err: expect.stringContaining(message) });
});

test("the help of `worker exec` says that an isolated worker runs it on an agent", async () => {
  expect((await run("worker exec --help")).out).toMatch(/on an agent if[^.]*isolated/);
});

test("says when a change starts or stops nothing", async () => {
  await run("worker stop none");
  expect((await run("worker scale none 2")).out).toBe(
    "none: scaled to 2; the worker stays stopped\n",
  );
  await run("worker scale none 0");
  expect((await run("worker start none")).out).toBe("none: started, but its count is 0\n");
  await run("worker create brief -- sleep 9");
  expect((await run("worker delete brief")).out).toBe("brief: deleted\n");
});

test("start does not claim to run a job that has ended", async () => {
  await run("worker create once --job -- true");
  await run("worker stop once");
  expect((await run("worker start once")).out).toBe("once: starting\n");
  const result = { worker: "once", slot: "0", generation: 1, agent: "a", endedAt: 1 };
  await run(`put ${keys.result("once", "0", 1)} ${JSON.stringify({ ...result, succeeded: true })}`);
  await run("worker stop once");
  expect((await run("worker start once")).out).toContain("once: started, but it has already run");
});

test("exec does not claim to wait for a missing secret", async () => {
  await run("worker create locked --secret WORD=no/key -- sleep 9");
  const { exitCode, err } = await run("worker exec locked -- true");
  expect([exitCode, err]).toEqual([1, expect.stringMatching(/key no\/key, .* does not exist\n$/)]);
});

test("--env-file reports the lines that it skips", async () => {
  const { exitCode, err } = await run("worker create vars --env-file - -- true", "A=1\r\nset B=2");
  expect([exitCode, err]).toEqual([0, "-: ignored: line 2 (expected NAME=value)\n"]);
});

test("apply --dry-run prints the differences and changes nothing", async () => {
  const file = "{name: web, count: 2, run: {command: [sleep, 9]}, environment: {API_KEY: new}}";
  const { out } = await run("worker apply - --dry-run", file);
  expect(out).toMatch(/^web: would be changed, which replaces its instances\n {2}count: 1 -> 2\n/);
  expect(out).toContain('environment.API_KEY: "(hidden)" -> "(hidden, changed)"');
  expect(JSON.parse((await run("worker show web -w json")).out).generation).toBe(1);
});

test("apply changes no worker if a later one is too large", async () => {
  const environment = { TEXT: "a".repeat(100_000) };
  const file = [{ name: "small" }, { name: "large", count: 1_000, environment }];
  const workers = JSON.stringify(file.map((worker) => ({ ...worker, run: { shell: "x" } })));
  expect((await run("worker apply -", workers)).err).toContain("too large");
  expect((await run("worker show small")).exitCode).toBe(1);
});

test("run --wait fails if the run does not start", async () => {
  const { exitCode, out, err } = await run("worker run tick --wait --wait-timeout 1ms");
  expect(out).toMatch(/^tick\/at-\d+: requested\n/);
  expect(err).toContain("is waiting to start");
  expect(exitCode).toBe(1);
});

test("webhook shows only the origin of its URL", async () => {
  const { out } = await run("worker webhook http://ann:pw@127.0.0.1/token --test");
  expect(out).toMatch(/^Alerts go to http:\/\/127.0.0.1, set .*\n0 delivered, 1 pending/);
  expect((await run("worker webhook -w json")).out).not.toMatch(/token|pw/);
  expect((await run("worker webhook --off")).exitCode).toBe(0);
});

test("a worker with an invalid record is not reported as missing", async () => {
  await portal.client.put("scheduler/workers/torn", "{");
  for (const verb of ["show", "why"]) {
    expect((await run(`worker ${verb} torn`)).err).toContain("is not a valid worker record");
  }
  expect((await run("worker list")).err).toContain("cannot be read: torn");
});
