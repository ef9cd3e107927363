// Configures Vitest for the directory of one release. run.mjs prepares it and describes the run.
import { readFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { root } from "../../../tools/support.mjs";
import { isolationOf } from "../../../tools/test/kinds.mjs";
import { sourceProject, suiteProject } from "../../../tools/test/project.mjs";
import { OutcomeReporter } from "./outcome-reporter.mjs";

const { tree, files, env, outcomeFile } = JSON.parse(process.env.PORTAL_RELEASE_RUN);
const filesOf = (project) => files.filter((path) => projectOf(path) === project);

const projects = [
  suiteProject("compiled", { include: filesOf("compiled") }),
  sourceProject("source", { include: filesOf("source") }),
  suiteProject("alone", { include: filesOf("alone"), maxWorkers: 1, sequence: { groupOrder: 1 } }),
].map(({ plugins, test }) => ({
  plugins,
  test: {
    ...test,
    env: { ...test.env, ...env },
    globalSetup: [],
    setupFiles: test.setupFiles.map((path) => join(root, path)),
    // The directory differs in every run, so cached files would only accumulate.
    experimental: { fsModuleCache: false },
  },
}));

export default {
  root: tree,
  test: {
    projects,
    cache: false,
    maxWorkers: Math.min(10, availableParallelism() + 1),
    reporters: [new OutcomeReporter(outcomeFile)],
  },
};

/** @param {string} path */
function projectOf(path) {
  // These tests need an idle machine.
  if (path.includes(".alone.")) return "alone";
  const isolation = isolationOf(path, readFileSync(join(tree, path), "utf8"));
  return isolation === "source" ? "source" : "compiled";
}
