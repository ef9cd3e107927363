// Runs the main job and the libraries on Deno.
import { join } from "node:path";
import { beforeAll, test } from "vitest";
import { useFolder } from "../support/hooks.mjs";
import { lockedPackages, Project } from "./project.mjs";

const folder = useFolder("deno");
const env = { DENO_NO_UPDATE_CHECK: "1", DENO_DIR: join(folder, "deno"), NO_COLOR: "1" };
let deno;
let project;
const commandWith = (...permissions) => [deno, "run", ...permissions, "main.mjs"];

beforeAll(() => {
  deno = join(lockedPackages("runtimes"), "@deno/linux-x64-glibc/deno");
  project = new Project(folder);
});

test("the main job", () => project.runJob(commandWith("--allow-all"), { env }));

test("the libraries", () =>
  project.run([...commandWith("--allow-all"), "libraries", project.outside()], env));

test("without permission for variables and addons: the main job", () => {
  // The job needs --allow-run only to kill itself.
  const few = ["--allow-net", "--allow-read", "--allow-write", "--allow-sys", "--allow-run"];
  return project.runJob(commandWith(...few), { env });
});
