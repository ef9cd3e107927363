// Tests which values an import takes, what a change says about old values, and rebuilds.

import { describe, expect, test } from "vitest";
import { buildFailure } from "../../scheduler/shared/model/commands.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { putJson } from "../../scheduler/shared/store/store.ts";
import { useAppWorld, web } from "./testing/app-world.ts";

const { root, succeed, project, specOf, secretsOf, store } = useAppWorld();

describe("an import", () => {
  const settings = `environment: { HOST: a }\n${web}  mail: { run: b, environment: { QUEUE: c } }`;
  const lines = "PORT=1\nHOST=laptop\nQUEUE=laptop\nNODE_ENV=development\nKEY=k";

  test.each([
    ["live", "secrets import -"],
    ["edited", "worker set edited --secret-file -"],
    ["uploaded", "worker deploy uploaded . --secret-file -"],
  ])("leaves the settings of the app %s alone: %s", async (app, command) => {
    const { token } = await project(app, settings);
    await succeed("deploy", token);
    expect(await succeed(command, token, lines)).toContain("HOST, which portal.yaml sets");
    expect(await secretsOf(app)).toEqual({ KEY: "k" });
    expect(await succeed("deploy", token)).toContain("unchanged");
  });

  test.each(["first", "first-copy"])("follows the file before %s is deployed", async (app) => {
    await project("first", settings);
    await succeed(`secrets import - --create --app ${app}`, undefined, lines);
    await succeed(`deploy --app ${app}`);
    expect(await secretsOf(app)).toEqual({ KEY: "k" });
  });

  test("follows the deployed settings if the file is broken or elsewhere", async () => {
    const { token, configure } = await project("away", settings);
    await succeed("deploy", token);
    configure("processes: [a mistake");
    await succeed("secrets import -", token, lines);
    process.chdir(root);
    expect(await succeed("secrets import -", token, "HOST=b")).toContain("nothing else");
    expect(await secretsOf("away")).toEqual({ KEY: "k" });
  });

  test("skips NODE_ENV=test", async () => {
    const { token } = await project("tested", settings);
    await succeed("deploy", token);
    await succeed("secrets import -", token, "NODE_ENV=test\nKEY=k");
    expect(await secretsOf("tested")).toEqual({ KEY: "k" });
  });

  test("takes a variable that has left the file, and any other NODE_ENV", async () => {
    const { token, configure } = await project("moved", settings);
    await succeed("deploy", token);
    configure(web);
    await succeed("secrets import -", token, "HOST=b\nNODE_ENV=production");
    expect(await secretsOf("moved")).toEqual({ HOST: "b", NODE_ENV: "production" });
  });
});

describe("a changed value", () => {
  const built = `build: make\n${web}`;
  const notice = "has not received the change of";

  test("is reported as missing from the build until new code is deployed", async () => {
    const { token, write } = await project("stale", built);
    expect(await succeed("secrets set A=1", token)).not.toContain(notice);
    expect(await succeed("deploy", token)).not.toContain(notice);
    expect(await succeed("secrets set A=2", token)).toContain(`${notice} A.`);
    expect(await succeed("secrets set A=1", token)).not.toContain(notice);
    expect(await succeed("secrets unset A", token)).toMatch(
      /check out the code of release [\da-f]{12}.*portal deploy --rebuild/,
    );
    expect(await succeed("deploy", token)).toContain(`${notice} A.`);
    expect(await succeed("worker set stale B=1", token)).toContain(`${notice} A, B.`);
    expect(await succeed("worker scale stale 2", token)).not.toContain(notice);
    write("app.js", "new");
    expect(await succeed("deploy", token)).not.toContain(notice);
  });

  test("reaches a rebuild, which later deploys keep and a rollback undoes", async () => {
    const { token } = await project("again", built);
    const releaseAfter = async (command: string) => {
      expect(await succeed(command, token)).not.toContain(notice);
      return (await specOf("again")).artifact?.sha256;
    };
    const first = await releaseAfter("deploy");
    await succeed("secrets set A=1", token);
    const second = await releaseAfter("deploy --rebuild");
    expect(await releaseAfter("deploy")).toBe(second);
    expect(new Set([first, second, await releaseAfter("deploy --rebuild")]).size).toBe(3);
    expect(await releaseAfter("rollback")).toBe(second);
    expect(await succeed("rollback", token)).toContain(`${notice} A.`);
  });

  test("reaches a build that has failed before", async () => {
    const { token } = await project("unbuilt", built);
    await succeed("deploy", token);
    const failure = { generation: 1, state: "failed", message: buildFailure, history: [] };
    const deployment = { ...failure, startedAt: 0, progressAt: 0 };
    await store().commit([], [putJson(keys.deployment("unbuilt"), deployment)]);
    expect(await succeed("secrets set A=1", token)).not.toContain(notice);
  });

  test("is reported as missing from the release command and a scheduled run", async () => {
    const { token } = await project(
      "busy",
      `release: a\n${web}  job: { run: b, schedule: "@daily" }`,
    );
    await succeed("deploy", token);
    expect(await succeed("secrets set A=1", token)).not.toContain("in progress");
    await store().commit([], [putJson(keys.claim("busy.job", "at-1"), { agent: "one" })]);
    expect(await succeed("secrets set A=2", token)).toMatch(/release command.*run of busy.job/s);
  });
});

test("every way to load a .env file warns of a reference, and keeps its text", async () => {
  const { token } = await project("refers", web);
  await succeed("deploy", token);
  for (const [name, command] of [
    ["A", "secrets import"],
    ["B", "worker set refers --secret-file"],
    ["C", "worker set refers --env-file"],
  ]) {
    const output = await succeed(`${command} -`, token, `${name}=$hunter2`);
    expect(output).toContain(`line 1 (${name}): references`);
    expect(output).not.toMatch(/Warning.*hunter2/);
  }
  expect(await secretsOf("refers")).toEqual({ A: "$hunter2", B: "$hunter2" });
});
