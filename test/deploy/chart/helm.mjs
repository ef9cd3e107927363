// Locates the current and the released chart, and renders charts without a cluster.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { parseAllDocuments } from "yaml";
import { root } from "../../../tools/support.mjs";
import { helmPrograms } from "../node/programs.mjs";

export const chart = join(root, "deploy/helm/portal");

/** Extracts the chart of version 0.2.0 from git's history into `folder`, and returns its path. */
export function releasedChart(folder) {
  const path = join(folder, "released-chart");
  const tree = "5b1fbb6f2a9586fa1254bebfaa0c1078edd728d6:deploy/helm/portal";
  mkdirSync(path, { recursive: true });
  const input = execFileSync("git", ["archive", tree], { cwd: root });
  execFileSync("tar", ["-x", "-C", path], { input });
  return path;
}

/** Returns functions that run Helm with `folder` as its home. The first call installs Helm. */
export function offlineHelm(folder) {
  const helm = (words, values) =>
    spawnSync(join(helmPrograms(), "helm"), [...words, "--values", "-"], {
      input: JSON.stringify(values),
      env: { HOME: folder },
      encoding: "utf8",
    });
  /** Returns a function that finds a rendered object by its kind. */
  const render = (values, path = chart) => {
    const { status, stdout, stderr } = helm(["template", "portal", path], values);
    assert.equal(status, 0, stderr);
    const objects = parseAllDocuments(stdout).map((document) => document.toJS());
    return (kind) => objects.find((object) => object?.kind === kind);
  };
  return { helm, render };
}
