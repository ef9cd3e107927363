import { afterAll, beforeAll, expect, test } from "vitest";
import { Portal } from "../../portal.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";

let portal: Portal;
beforeAll(async () => {
  portal = await Portal.start({ memory: true });
});
afterAll(() => portal.close());

async function run(line: string, stdin?: string) {
  const env = { PORTAL_ENDPOINTS: portal.endpoints.join(","), FOO: "bar" };
  const { io, out, err } = testIo(stdin === undefined ? { env } : { env, stdin });
  const exitCode = await runCommandLine(line.split(" "), io);
  return { exitCode, out: out(), err: err() };
}

test("creates, changes, rolls back and deletes a worker without a Transfer server", async () => {
  expect((await run("worker create demo -n 3 -e FOO -e A=b=c -- node x.js --flag")).out).toBe(
    "demo: created\n",
  );
  const { spec } = JSON.parse((await run("worker show demo -w json")).out);
  expect(spec).toMatchObject({
    count: 3,
    run: { command: ["node", "x.js", "--flag"] },
    environment: { FOO: "bar", A: "b=c" },
    directory: process.cwd(),
  });
  expect((await run("worker create demo -n 4 -- node x.js")).err).toContain(
    "already exists with a different specification",
  );
  expect((await run("worker scale demo 5")).out).toBe("demo: scaled to 5\n");
  const yaml = "name: demo\ncount: 5\nrun:\n  command: [node, y.js]\n";
  expect((await run("worker apply -", yaml)).out).toBe("demo: changed\n");
  expect((await run("worker apply -", yaml)).out).toBe("demo: unchanged\n");
  expect((await run("worker roll-back demo")).out).toBe("demo: rolling back\n");
  expect((await run("worker history demo")).out).toContain("rolled back to 1");
  const list = await run("worker list");
  expect(list.out).toMatch(/^NAME +STATUS +READY .*\ndemo +degraded +0\/5 .*node x.js --flag\n$/);
  expect((await run("worker why demo")).out).toContain("No agent is registered");
  expect((await run("worker delete demo")).exitCode).toBe(0);
  expect((await run("worker show demo")).err).toBe(
    'Error: There is no worker "demo"\nHint: `portal worker list` shows all workers\n',
  );
});

test("prints the reasons when a wait times out", async () => {
  const { exitCode, err } = await run("worker create late --wait --wait-timeout 100ms -- sleep 1");
  expect(exitCode).toBe(1);
  expect(err).toMatch(/late is not ready after .*\n +No agent is registered/);
});

test("changes no worker if any worker in the file is invalid", async () => {
  const file = "[{name: one, run: {shell: ls}}, {name: two, run: {}}]";
  const { exitCode, err } = await run("worker apply -", file);
  expect(exitCode).toBe(128);
  expect(err).toContain("Worker 2 of 2 is invalid: run.command: is missing");
  expect((await run("worker show one")).exitCode).toBe(1);
});

test.each([
  ["worker create", "the worker name is missing"],
  ["worker create a", "the command to run is missing"],
  ["worker create a --threads 3 -- ls", "--threads requires --module"],
  ["worker create a --memory much -- ls", "is not a size"],
  ["worker create a -e NOT_THERE -- ls", "is not set in the current environment"],
  ["worker create a --secret b -- ls", "is not name=value"],
  ["worker create a --schedule nonsense -- ls", "schedule.cron"],
  ["worker scale a", "needs a worker and a number"],
  ["worker logs", "worker is missing"],
  ["worker apply /nowhere.yaml", "cannot read /nowhere.yaml"],
])('rejects `%s` with "%s"', async (line, message) => {
  const { exitCode, err } = await run(line);
  expect(err).toContain(message);
  expect(exitCode).toBe(128);
});

const specOf = async (name: string) =>
  JSON.parse((await run(`worker show ${name} -w json`)).out).spec;

test("set changes only the named fields", async () => {
  await run("worker create edit -e A=1 -e B=2 -e C=3 --cpu 1 --cwd /srv --ready-tcp a:1 -- ls");
  const before = await specOf("edit");
  await run(
    "worker set edit A=007 count=3 stop.timeoutMs=1m --unset B --secret C=key --memory-max 1GiB --ready-message -- env D=4 -i",
  );
  expect(await specOf("edit")).toEqual({
    ...before,
    count: 3,
    run: { command: ["env", "D=4", "-i"] },
    environment: { A: "007" },
    secrets: { C: "key" },
    stop: { ...before.stop, timeoutMs: 60_000 },
    resources: { ...before.resources, memoryBytesMax: 2 ** 30 },
    checks: { ...before.checks, ready: { ...before.checks.ready, probe: { message: "ready" } } },
  });
  expect((await run("worker set edit A=007")).out).toBe("edit: unchanged\n");
  expect((await run("worker set edit stop.nothing=1")).err).toContain("unknown field");
  expect((await run("worker set edit --unset Z")).err).toContain("edit has no Z");
  await Promise.all([run("worker set edit X=1"), run("worker set edit --env-file -", "Y='a b'")]);
  expect((await specOf("edit")).environment).toEqual({ A: "007", X: "1", Y: "a b" });
});

test("passes numbers in a file to the program as written", async () => {
  await run("worker apply -", "name: plain\nrun: {command: [chmod, 0755]}\nenvironment: {V: 1.10}");
  expect(await specOf("plain")).toMatchObject({
    run: { command: ["chmod", "0755"] },
    environment: { V: "1.10" },
  });
});

test("import does not overwrite a worker without --replace, and its dry run can be applied", async () => {
  const file = "[program:first]\ncommand=a\npriority=1\n[program:second]\ncommand=b";
  await run("worker create second -- ls");
  expect((await run("worker import -", file)).err).toContain("nothing was imported");
  expect((await run("worker show first")).exitCode).toBe(1);
  expect((await run("worker apply -", file)).out).toMatch(/^first: created\n.*second: changed/s);
  const { out } = await run("worker apply -", (await run("worker import - --dry-run", file)).out);
  expect(out).toBe("first: unchanged\nsecond: unchanged\n");
});

test("import keeps the released values of the outcome field in JSON", async () => {
  const outcome = async () => {
    const { out } = await run("worker import - --format procfile -w json", "outcome: ls");
    return JSON.parse(out).workers[0].outcome;
  };
  expect([await outcome(), await outcome()]).toEqual(["created", "there already, just so"]);
});

test("recognizes Portal's own file even if its strings resemble another format", async () => {
  const worker = (name: string) => `---\nname: ${name}\nrun:\n  shell: |\n    [Service]\n`;
  expect((await run("worker apply -", worker("x") + worker("y"))).out).toBe(
    "x: created\ny: created\n",
  );
});

const pm2File = (app: object) =>
  JSON.stringify({ apps: [{ name: "kept", script: "/bin/ls", ...app }] });

test.each<[string, (command: string, count?: number) => string]>([
  ["apply -", (command, count) => JSON.stringify({ name: "kept", run: { shell: command }, count })],
  [
    "import - --replace",
    (command, count) => `[program:kept]\ncommand=${command}\n${count ? `numprocs=${count}` : ""}`,
  ],
  ["import - --replace --format pm2", (args, instances) => pm2File({ args, instances })],
  [
    "import - --replace --format compose",
    (command, scale) => JSON.stringify({ services: { kept: { command, scale } } }),
  ],
])("%s keeps the count and the stopped state unless the file names a count", async (line, file) => {
  await run("worker delete kept");
  await run(`worker ${line}`, file("one"));
  await run("worker scale kept 4");
  await run("worker stop kept");
  const again = await run(`worker ${line.replace(" --replace", "")}`, file("one"));
  expect(again.out).toContain("kept: unchanged");
  expect((await run(`worker ${line}`, file("two"))).out).toContain("kept: changed");
  const worker = JSON.parse((await run("worker show kept -w json")).out);
  expect(worker).toMatchObject({ stopped: true, spec: { count: 4 } });
  await run(`worker ${line}`, file("two", 1));
  expect((await specOf("kept")).count).toBe(1);
});

test("create without a count accepts a scaled worker, and set --unset count restores the default", async () => {
  await run("worker create scaled -- ls");
  await run("worker scale scaled 4");
  expect((await run("worker create scaled -- ls")).out).toBe("scaled: unchanged\n");
  await run("worker set scaled --unset count");
  expect((await specOf("scaled")).count).toBe(1);
});

test("a Procfile's release job runs again whenever another line changes", async () => {
  const deploy = async (web: string) => {
    await run("worker import - --replace --format procfile", `web: ${web}\nrelease: migrate`);
    return JSON.parse((await run("worker show release -w json")).out).generation;
  };
  expect([await deploy("one"), await deploy("one"), await deploy("two")]).toEqual([1, 1, 2]);
});
