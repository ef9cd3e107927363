import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { schemaErrors } from "../../scheduler/commands/app-file/testing/schema-errors.ts";
import { processSpecs } from "../../scheduler/shared/model/processes.ts";
import { changedSettings } from "../../scheduler/shared/model/spec-edits.ts";
import { useAppWorld, web } from "./testing/app-world.ts";

const { succeed, fail, project, recordOf, specOf, secretsOf } = useAppWorld();

test("takes the token's app, and never overwrites a file", async () => {
  const { token, write, directory } = await project("fresh");
  write("package.json", '{ "scripts": { "start": "node a.js" } }');
  await succeed("secrets set A=1", token);
  await succeed("init --domain https://Fresh.test/", token);
  await succeed("deploy", token);
  expect(await specOf("fresh")).toMatchObject({
    site: { domains: ["fresh.test"] },
    buildCommand: "npm install",
  });
  write("portal.yaml", "mine");
  expect(await fail("init", token)).toContain("already exists");
  expect(readFileSync(join(directory, "portal.yaml"), "utf8")).toBe("mine");
});

test("points editors to the schema only if the project has it", async () => {
  const { token, write, directory } = await project("edited");
  write("package.json", '{ "scripts": { "start": "node a.js" } }');
  const init = async (file: string) => {
    await succeed(`init --file ${file}`, token);
    return readFileSync(join(directory, file), "utf8");
  };
  expect(await init("first.yaml")).not.toContain("$schema");
  const path = "./node_modules/portal-kv/portal.schema.json";
  mkdirSync(join(directory, path, ".."), { recursive: true });
  write(path, "{}");
  expect(await init("src/portal.yaml")).not.toContain("$schema");
  const text = await init("portal.yaml");
  expect(text.split("\n")[0]).toBe(`# yaml-language-server: $schema=${path}`);
  expect(schemaErrors(text)).toBe("");
  await succeed("deploy", token);
});

test("names a missing step instead of writing an empty command", async () => {
  const { token, write } = await project("unknown");
  write("package.json", '{ "scripts": { "start": "ng serve" } }');
  expect(await succeed("init", token)).toMatch(/cannot be deployed yet.*development server/);
  await succeed("secrets set A=1", token);
  expect(await fail("deploy", token)).toContain("processes: is missing");
});

test("turns a site and its siblings into an app that loses nothing", async () => {
  const { token, directory, configure } = await project("old");
  const deploy = (name: string, flags: string, secrets = "") =>
    succeed(`worker deploy ${name} ${directory} --secret-file - ${flags}`, token, secrets);
  const site = "--domain old.test --keep data --check /up -n 2 --exclude tmp --memory-max 64MiB";
  await deploy(
    "old",
    `${site} MODE=live API_TOKEN=hunter2 DB=pg://a:hunter2@b -- npm start`,
    "A=1",
  );
  await deploy("old.job", "dataOf=old MODE=batch --schedule @daily -- node job.js", "A=2\nB=3");
  await deploy("old.db", "--keep files -- ./db");
  expect(await fail("init", token)).toContain("old and old.job have different values of A");
  await succeed("worker set old.job --secret-file -", token, "A=1");

  configure(web);
  const losses = "the domain old.test, the kept path data, the variable MODE";
  expect(await fail("deploy", token)).toContain(`old would lose ${losses}`);
  rmSync(join(directory, "portal.yaml"));

  const [before, job] = [await specOf("old"), await specOf("old.job")];
  expect(await succeed("init", token)).toContain("old.db stays a separate worker");
  expect(readFileSync(join(directory, "portal.yaml"), "utf8")).not.toContain("hunter2");
  expect(schemaErrors(readFileSync(join(directory, "portal.yaml"), "utf8"))).toBe("");
  await succeed("deploy", token);
  const { spec, exclude } = await recordOf("old");
  expect(await secretsOf("old")).toEqual({
    A: "1",
    B: "3",
    API_TOKEN: "hunter2",
    DB: "pg://a:hunter2@b",
  });
  expect(changedSettings(before, spec).join()).toBe(
    "environment.API_TOKEN,environment.DB,secrets.API_TOKEN,secrets.DB,secrets.B,restart.attempts,restart.maxDelayMs,processes",
  );
  expect([spec.count, exclude]).toEqual([2, [".env", "tmp"]]);
  const { run, schedule, environment } = job;
  expect(processSpecs(spec)).toMatchObject([{ name: "old.job", run, schedule, environment }]);
});
