// Configures Vitest for the directory of one release. run.mjs prepares it and describes the run.
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { root } from "../../../tools/support.mjs";
import { suiteProject } from "../../../tools/test/project.mjs";
import { OutcomeReporter } from "./outcome-reporter.mjs";

const { tree, files, env, outcomeFile } = JSON.parse(process.env.PORTAL_RELEASE_RUN);
const { plugins, test } = suiteProject("release", {});

export default {
  root: tree,
  plugins,
  test: {
    ...test,
    include: files,
    env: { ...test.env, ...env },
    globalSetup: [],
    setupFiles: test.setupFiles.map((path) => join(root, path)),
    // The directory differs in every run, so cached files would only accumulate.
    cache: false,
    experimental: {},
    maxWorkers: Math.min(10, availableParallelism() + 1),
    reporters: [new OutcomeReporter(outcomeFile)],
  },
};
