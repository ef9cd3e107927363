// Runs the main job and the libraries on Bun.
import { join } from "node:path";
import { beforeAll, test } from "vitest";
import { useFolder } from "../support/hooks.mjs";
import { lockedPackages, Project } from "./project.mjs";

const folder = useFolder("bun");
const env = { DO_NOT_TRACK: "1", BUN_RUNTIME_TRANSPILER_CACHE_PATH: "0" };
let command;
let project;

beforeAll(() => {
  command = [join(lockedPackages("runtimes"), "@oven/bun-linux-x64/bin/bun"), "main.mjs"];
  project = new Project(folder);
});

test("the main job", () => project.runJob(command, { env }));

test("the libraries", () => project.run([...command, "libraries", project.outside()], env));
