// Tests the commands that deploy, inspect and operate an app.

import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { describe, expect, test } from "vitest";
import { readArtifact } from "../../scheduler/shared/artifacts/stored-artifacts.ts";
import { type Artifact, storedName } from "../../scheduler/shared/model/artifact.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { processSpecs } from "../../scheduler/shared/model/processes.ts";
import { putJson } from "../../scheduler/shared/store/store.ts";
import { runCommandLine } from "../cli.ts";
import { testIo } from "../testing/test-io.ts";
import { useAppWorld, web } from "./testing/app-world.ts";

const {
  root,
  operator,
  run,
  succeed,
  fail,
  project,
  recordOf,
  specOf,
  keysUnder,
  secretsOf,
  store,
} = useAppWorld();

test("status shows a token's app without secret values, and lists all apps elsewhere", async () => {
  const settings = `domains: [seen.test]\nbuild: make\n${web}`;
  const { token } = await project("seen", settings);
  await succeed("deploy", token);
  await succeed("secrets set KEY", token, "hunter2");
  process.chdir(root);
  const shown = await succeed("status", token);
  expect(shown).toMatch(/release .*deployed.*seen\.test, not served.*secrets +KEY.*--build/s);
  expect(shown + (await succeed("status -w json", token))).not.toContain("hunter2");
  expect(await succeed("status")).toMatch(/^APP .*\nseen /s);
  expect(await fail("logs mailer", token)).toContain('"seen" has no process "mailer"');
  expect(await fail("status other", token)).toContain("may not");
});

describe("deploy", () => {
  test("applies the whole file from a subdirectory, and never uploads .env", async () => {
    const full =
      "environment: { A: b }\nrelease: ./migrate\nprocesses:\n  web: { run: a, count: 3 }\n  job: b";
    const { write, configure } = await project("truth", full);
    write(".env", "KEY=hunter2");
    // The rule for files that look secret skips node_modules, so only its name excludes this one.
    mkdirSync("node_modules");
    write("node_modules/.env", "KEY=hunter2");
    write("app.js", "the code");
    process.chdir("src");
    expect(await succeed("deploy")).toContain("visitors cannot reach truth");
    const code = await text(
      readArtifact(store(), storedName((await specOf("truth")).artifact as Artifact)),
    );
    expect([code.includes("the code"), code.includes("hunter2")]).toEqual([true, false]);
    configure(web);
    expect(await succeed("deploy")).toContain("count: 3 -> 1");
    const { environment, releaseCommand, processes } = await specOf("truth");
    expect([environment, releaseCommand, processes]).toEqual([{}, undefined, {}]);
    expect(await succeed("deploy")).toContain("unchanged");
  });

  test("refuses a missing secret before the upload, and starts once it is set", async () => {
    const { token, configure } = await project("early", `secrets: [A, B]\n${web}`);
    expect(await fail("deploy", token)).toContain("portal secrets set A B");
    expect(await keysUnder("scheduler-artifacts/records/early/")).toEqual([]);
    expect(await succeed("secrets set A B", token, "1\r\n2\r\n")).toContain("for its first deploy");
    expect((await recordOf("early")).stopped).toBe(true);
    await succeed("deploy", token);
    expect((await recordOf("early")).stopped).toBe(false);
    expect(await secretsOf("early")).toEqual({ A: "1", B: "2" });
    expect(await fail("rollback", token)).toContain("no earlier code");
    configure(`${web}environment:\n  A: visible`);
    expect(await fail("deploy", token)).toContain("portal.yaml:5: environment.A: is a secret");
  });

  test("a copy has its own domain, and keeps it", async () => {
    await project("live", `domains: [live.test]\nredirects: [www.live.test]\n${web}`);
    expect(await fail("deploy --app stage")).toContain("--domain");
    expect(await fail("deploy --domain other.test")).toContain("only to a copy");
    await succeed("deploy --app stage --domain stage.test");
    await succeed("deploy --app stage");
    expect((await specOf("stage")).site).toEqual({ domains: ["stage.test"] });
    expect(await recordOf("live")).toBeUndefined();
  });

  test("a rollback restores the processes and keeps the current secrets", async () => {
    const { token, configure } = await project("back", `${web}  job: old`);
    await succeed("secrets set KEY=leaked", token);
    await succeed("deploy", token);
    configure(`${web}  job: new`);
    await succeed("deploy", token);
    await succeed("secrets set KEY=fresh", token);
    configure("processes: [a mistake");
    await succeed("rollback", token);
    expect((await specOf("back")).processes?.job?.run).toEqual({ command: ["old"] });
    expect(await secretsOf("back")).toEqual({ KEY: "fresh" });
  });
});

describe("an app with several processes", () => {
  /** Deploys the app, and writes the records of its processes as the planner would. */
  async function deployed(app: string) {
    const made = await project(app, `${web}  mailer: { run: mail, count: 2 }`);
    await succeed("deploy", made.token);
    const main = await recordOf(app);
    for (const spec of processSpecs(main.spec))
      await store().commit([], [putJson(keys.worker(spec.name), { ...main, spec })]);
    return made;
  }

  test("stops, starts and restarts as a whole", async () => {
    const { token } = await deployed("whole");
    await succeed("worker create whole.own -- backup");
    const stopped = () =>
      Promise.all(
        ["whole", "whole.mailer", "whole.own"].map(async (it) => (await recordOf(it)).stopped),
      );
    expect(await succeed("stop --no-wait", token)).toMatch(/Warning: .*separate.* whole.own/);
    expect(await stopped()).toEqual([true, true, false]);
    expect(await succeed("deploy", token)).toContain("portal start --app whole");
    await succeed("start --no-wait", token);
    expect(await stopped()).toEqual([false, false, false]);
    expect((await run("restart --no-wait", token)).out).toBe(
      "whole: restarting\nwhole.mailer: restarting",
    );
    await succeed("worker stop whole.mailer", token);
    expect((await run("restart --no-wait", token)).out).toBe("whole: restarting");
    await succeed("stop --no-wait", token);
    expect(await fail("restart", token)).toContain("portal start");
    process.chdir(root);
    expect(await fail("start")).toContain("portal server");
  });

  test("logs accepts the names that status prints, and prefers the app's own processes", async () => {
    const { token } = await deployed("named");
    for (const name of ["mailer", "apart"]) await succeed(`worker create ${name} -- a`);
    expect(await fail("logs mailer")).toMatch(/--app mailer.*"named.mailer" has no log/s);
    expect(await fail("logs apart")).toContain('"apart" has no log');
    expect(await fail("logs apart --app named")).toContain('has no process "apart"');
    expect(await fail("logs apart", token)).toContain('has no process "apart"');
    expect(await fail("logs web/7", token)).toContain("no instance named/7");
    process.chdir(root);
    expect(await fail("logs named")).toContain('"named" has no log');
    expect(await fail("logs named.mailer")).toContain('"named.mailer" has no log');
    expect(await fail("logs named/7")).toContain("no instance named/7");
    expect(await fail("logs named.typo")).toContain("portal status");
  });

  test("does not start before its first deploy", async () => {
    const { token } = await project("unborn", web);
    await succeed("secrets set KEY=value", token);
    expect(await fail("start --no-wait", token)).toContain("portal deploy");
    expect((await recordOf("unborn")).stopped).toBe(true);
  });

  test("a deploy of unchanged code restores the counts in the file", async () => {
    const { token } = await deployed("counted");
    await succeed("worker scale counted.mailer 0", token);
    expect(await succeed("deploy", token)).toContain("counted.mailer: scaled from 0 to 2");
    expect((await specOf("counted.mailer")).count).toBe(2);
  });

  test("a deploy names added processes, and not the settings that a domain implies", async () => {
    const { token, configure } = await deployed("lines");
    configure(`domains: [lines.test]\n${web}  nightly: { run: a, schedule: "0 3 * * *" }`);
    const output = await succeed("deploy", token);
    expect(output).toMatch(/processes.mailer: removed.*processes.nightly: added/s);
    expect(output).not.toContain("-> none");
  });

  test("deleting its main worker names what is left", async () => {
    await deployed("left");
    expect(await succeed("worker delete left")).toContain("portal destroy --app left");
  });
});

test("secrets are set, imported, listed and removed without printing a value", async () => {
  const { token, directory, write } = await project("vault", web);
  await succeed("deploy", token);
  write("values", "PORT=3000\nB=hunter2");
  const said = [
    await succeed("secrets set A", token, "hunter2\nline 2\n"),
    await succeed(`secrets import ${join(directory, "values")}`, token),
    await succeed("secrets set C=hunter2=x", token),
    await fail("secrets set D hunter2!", token),
    await fail("secrets set D", token, "\n"),
    await fail("secrets set D E", token, "hunter2"),
    await fail("secrets set PORT=hunter2", token),
    await fail("secrets unset D", token),
  ];
  expect(said.join()).not.toContain("hunter2");
  expect(await secretsOf("vault")).toEqual({ A: "hunter2\nline 2", B: "hunter2", C: "hunter2=x" });
  expect(await succeed("secrets set B=hunter2", token)).toContain("unchanged");
  await succeed("secrets unset A", token);
  expect(await succeed("secrets list", token)).toBe("B\nC\n");
});

describe("mistakes", () => {
  test("a new process does not replace another worker's command or schedule", async () => {
    const { configure } = await project("clash", web);
    await succeed("deploy");
    await succeed("worker create clash.backup --schedule @daily -- date");
    configure(`${web}  backup: node w.js`);
    expect(await fail("deploy")).toContain("clash.backup would lose its command, its schedule");
    await succeed("deploy --replace");
  });

  test("init and deploy name another worker that runs the same release", async () => {
    const { directory, token } = await project("dash");
    await succeed(`worker deploy dash ${directory} -- a`);
    await succeed(`worker deploy dash-nightly ${directory} --schedule @daily -- b`);
    expect(await succeed("init", token)).toContain("A token cannot see other workers");
    rmSync("portal.yaml");
    expect(await succeed("init")).toContain("dash-nightly runs the same release");
    expect(await succeed("deploy")).toContain("dash-nightly still has the old code");
  });

  test("a deploy recommends settings and commands for apps", async () => {
    await project("advice", web);
    const { io, err } = testIo({ env: operator });
    await runCommandLine(["deploy", "--wait-timeout", "1ms"], io);
    expect(err()).not.toMatch(/--check|--roll-back-window|portal worker/);
    expect(err()).toContain("portal logs --app advice");
  });

  test("a secret does not create an app with a mistyped name", async () => {
    await project("typo", `secrets: [A]\n${web}`);
    expect(await fail("secrets set A=1 --app tpyo")).toContain("there is no app tpyo");
    expect(await recordOf("tpyo")).toBeUndefined();
    await succeed("secrets set A=1 --app typo");
    expect(await fail("deploy --app typo2")).toContain("secrets set --app typo2 --create A");
    await succeed("secrets set --app typo2 --create A=1");
  });

  test("a secret that the file requires is not removed", async () => {
    const { configure } = await project("needs", `secrets: [A]\n${web}`);
    await succeed("secrets set A=1");
    expect(await fail("secrets unset A")).toContain("portal.yaml requires the secret A");
    configure(web);
    await succeed("secrets unset A");
  });

  test("a secret that replaces a variable names the change to the file", async () => {
    await project("plain", `environment: { A: b }\n${web}`);
    await succeed("deploy");
    expect(await succeed("secrets set A=c")).toContain("Remove A from `environment`");
    expect(await fail("deploy")).toContain("portal secrets unset A");
  });

  test("a renamed app is told that it would lack its secrets and data", async () => {
    const { write } = await project("named", `domains: [named.test]\n${web}`);
    await succeed("deploy");
    write("portal.yaml", `app: renamed\ndomains: [named.test]\n${web}`);
    expect(await fail("deploy")).toContain("without the secrets and data of named");
  });
});

test("`secrets set` succeeds if the rollback of a concurrent deploy keeps the value", async () => {
  await project("racing", web);
  await succeed("deploy");
  const { io, err } = testIo({ env: operator });
  const exitCode = runCommandLine(["secrets", "set", "KEY=new"], io);
  await expect.poll(async () => (await recordOf("racing")).generation).toBe(2);
  // This is the planner's rollback. It is stopped, so that it completes without an agent.
  const record = { ...(await recordOf("racing")), generation: 3, stopped: true };
  const rollback = { generation: 3, takesBack: 2, state: "rolled-back", message: "no migration" };
  const deployment = { ...rollback, startedAt: 0, progressAt: 0, history: [] };
  await store().commit(
    [],
    [putJson(keys.worker("racing"), record), putJson(keys.deployment("racing"), deployment)],
  );
  expect(await exitCode, err()).toBe(0);
  expect(err()).toMatch(/no migration.*The change of KEY is in effect/s);
});

test("a name that redirects belongs to its app", async () => {
  await project("bare", `domains: [bare.test]\nredirects: [www.bare.test]\n${web}`);
  await succeed("deploy");
  const { token, configure } = await project("rival", `domains: [www.bare.test]\n${web}`);
  expect(await fail("deploy", token)).toContain("belongs to another app");
  configure(`domains: [rival.test]\nredirects: [bare.test]\n${web}`);
  expect(await fail("deploy", token)).toContain("belongs to another app");
  expect(await fail("deploy")).toContain('it is a domain of "bare"');
});

test("maintenance starts no generation, and outlasts a deploy and a rollback", async () => {
  const { token, write } = await project("closed", `domains: [closed.test]\n${web}`);
  await succeed("deploy", token);
  write("soon.html", "<p>Soon");
  await succeed("maintenance on --page soon.html", token);
  expect(await recordOf("closed")).toMatchObject({ generation: 1, maintenance: "<p>Soon" });
  await succeed("deploy", token);
  await succeed("rollback", token);
  expect(await succeed("status", token)).toContain("get the maintenance page");
  expect(await succeed("status --all")).toMatch(/closed .*, maintenance/);
  await succeed("maintenance off", token);
  await succeed("maintenance off", token);
  expect(await succeed("status", token)).not.toContain("maintenance");
  expect((await recordOf("closed")).generation).toBe(3);
  write("soon.html", "x".repeat(70_000));
  expect(await fail("maintenance on --page soon.html", token)).toContain("larger than 64 KiB");
  await project("bot", web);
  await succeed("deploy");
  expect(await fail("maintenance on")).toContain("bot is not a site");
  expect(await fail("maintenance on --app closed", (await project("third")).token)).toContain(
    "may not",
  );
});
