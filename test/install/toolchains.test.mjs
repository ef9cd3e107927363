// Runs the README's commands in a fresh clone of the last commit, with the oldest and the newest
// supported toolchain. `npm test` includes the README's tour.
import assert from "node:assert/strict";
import { mkdtempSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { describe, onTestFinished, test } from "vitest";
import { root } from "../../tools/support.mjs";
import { freePorts } from "../support/free-ports.mjs";
import { useFolder } from "../support/hooks.mjs";
import { retry } from "../support/until.mjs";
import { managers, nodes, Shell } from "./shell.mjs";
import { listenFlags } from "./tour.mjs";

const work = useFolder("toolchains");

describe.for([
  ["Node 26", "npm 12"],
  ["Node 20", "npm 11"],
])("with %s and %s", ([node, npm]) => {
  async function freshClone() {
    const folder = mkdtempSync(join(work, "clone-"));
    onTestFinished(() => rm(folder, { recursive: true, force: true }));
    const shell = await Shell.withTools(folder, [nodes[node], managers[npm].tool]);
    await shell.run(`git clone --quiet '${root}' .`);
    return shell;
  }

  test("npm start serves the store and the dashboard, and npm pack leaves the clone unchanged", async () => {
    const shell = await freshClone();
    const [client, peer, dashboard] = await freePorts(3);
    const flags = `${listenFlags(client, peer)} --transfer-listen 127.0.0.1:${dashboard}`;
    const server = shell.start(`npm start -- ${flags}`);
    try {
      const [, put, get] = await server.prints(/terminal:\n\n(.+)\n(.+)\n/);
      assert.equal(await shell.run(put), "OK\n");
      assert.equal(await shell.run(get), "greeting\nhello\n");
      const page = await retry(() => fetch(`http://127.0.0.1:${dashboard}`));
      assert.match(await page.text(), /<title>Portal/);
    } finally {
      await server.stop();
    }
    await shell.runWithoutWarning("npm pack");
    assert.equal(await shell.run("git status --porcelain"), "");
  });

  test("npm test passes without a warning", async () => {
    const shell = await freshClone();
    const output = await shell.runWithoutWarning("npm test");
    assert.match(output, /^\d+ passed, 0 failed$/m);
  });
});
