// A global setup for tests that import the sources. They need a build only for the generated codecs
// and for the bundles of threads, so any earlier build will do.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { root } from "../support.mjs";
import build from "./build.mjs";

export default async function setup(project) {
  if (!existsSync(join(root, "dist/.stamp"))) await build(project);
}
