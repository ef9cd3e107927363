// Checks that run in a project that has installed the package.
import assert from "node:assert/strict";
import { cpSync, writeFileSync } from "node:fs";
import { join } from "node:path";

export const anyPorts =
  "--listen-client-urls http://127.0.0.1:0 --advertise-client-urls http://127.0.0.1:0 " +
  "--listen-peer-urls http://127.0.0.1:0 --listen-native-urls ''";

const jobDone = "got hello, saw hello\n";

/** Creates a project that depends on `source`. npm must install a tarball without a warning. */
export async function install(shell, { add, npmrcForGit }, source) {
  cpSync(join(import.meta.dirname, "project"), shell.folder, { recursive: true });
  writeFileSync(join(shell.folder, "package.json"), '{ "private": true }');
  const isGit = source.startsWith("git+");
  if (isGit) {
    if (npmrcForGit) writeFileSync(join(shell.folder, ".npmrc"), `${npmrcForGit}\n`);
    // pnpm builds a git dependency only if the project allows it, including the exact commit.
    writeFileSync(
      join(shell.folder, "pnpm-workspace.yaml"),
      `onlyBuiltDependencies: ["portal-kv@${source}"]\n`,
    );
  }
  const line = `${add} '${source}'`;
  // pnpm and Yarn also warn about things outside the package, such as a slow registry.
  await (add.startsWith("npm ") && !isGit ? shell.runWithoutWarning(line) : shell.run(line));
}

/** Checks put, get and watch on a server started from the command line and on an embedded one. */
export async function checkMainJob(shell, { exec }) {
  await followBanner(shell, `${exec} portal`);
  assert.equal(await shell.run("node import.mjs"), jobDone);
  assert.equal(await shell.run("node require.cjs"), jobDone);
}

/** Starts a server and runs the commands that its startup banner suggests. */
export async function followBanner(shell, portal) {
  const server = shell.start(`${portal} server ${anyPorts}`);
  let watcher;
  try {
    const [, put, get, watch] = await server.prints(/terminal:\n\n(.+)\n(.+)\n(.+)\n/);
    assert.equal(await shell.run(put), "OK\n");
    assert.equal(await shell.run(get), "greeting\nhello\n");
    watcher = shell.start(`${watch} --rev 1`);
    await watcher.prints(/PUT\ngreeting\nhello\n/);
  } finally {
    await watcher?.stop();
    await server.stop();
  }
}

/** Checks the package with TypeScript 5 and Jest, as used in a typical NestJS project. */
export async function checkCompilers(shell, tarball) {
  await install(shell, { add: "npm install" }, tarball);
  await shell.run("npm install typescript@5.9.3 @types/node@20.19.43 jest@30.5.2");
  await shell.run("cp typed.ts typed.mts");
  for (const [module, resolution, prefixes, more] of [
    ["commonjs", "node", [""], "--skipLibCheck"],
    ["node16", "node16", ["", "m"], ""],
    ["nodenext", "nodenext", ["", "m"], "--skipLibCheck"],
    ["esnext", "bundler", ["m"], "--skipLibCheck"],
  ]) {
    const options = `--module ${module} --moduleResolution ${resolution} --outDir ${resolution} ${more}`;
    const files = prefixes.map((prefix) => `typed.${prefix}ts`).join(" ");
    await shell.run(
      `node_modules/.bin/tsc --strict --target es2022 --types node ${options} ${files}`,
    );
    for (const prefix of prefixes) {
      assert.equal(await shell.run(`node ${resolution}/typed.${prefix}js`), jobDone);
    }
  }
  assert.match(await shell.run("node_modules/.bin/jest --no-cache --no-color"), /Tests: +1 passed/);
}
