// The bundler part. Each bundler runs with its defaults for Node, and its output runs where no
// package is installed.
import assert from "node:assert/strict";
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { root } from "../../tools/support.mjs";
import { checkLog, checkTimeoutMs, lockedPackages, Project } from "./project.mjs";

const node = process.execPath;
const flags = { "io-threads": "1" };

/** Each function resolves to the entry file of the bundle. A warning counts as a failure. */
const bundlers = {
  "esbuild, ES module": (project, input) => esbuild(project, input, "esm", "main.mjs"),
  "esbuild, CommonJS": (project, input) => esbuild(project, input, "cjs", "main.cjs"),
  async webpack(project, input) {
    const path = project.outside();
    // Minifying would only add time.
    const options = {
      mode: "production",
      target: "node",
      entry: `./${input}`,
      output: { path },
      optimization: { minimize: false },
    };
    const script = `require("webpack")(${JSON.stringify(options)}, (error, stats) =>
      console.log(error ?? stats.toString("errors-warnings")))`;
    assert.match(await project.run([node, "-e", script]), /compiled successfully/);
    return join(path, "main.js");
  },
};

export const download = () => lockedPackages("project");

export async function run({ checks, folder }) {
  const project = new Project(folder, { hasTools: true });
  const check = (name, body) => checks.check(name, body, checkTimeoutMs);
  const { Portal } = await import(pathToFileURL(join(root, "dist/src/index.js")));
  const portal = await Portal.start({ memory: true });
  const bundles = [];
  for (const [name, bundle] of Object.entries(bundlers)) {
    await check(`${name}: a client's bundle has no server and no addon`, async () => {
      const file = await bundle(project, "client-only.mjs");
      for (const part of readdirSync(join(file, "..")))
        assert.doesNotMatch(readFileSync(join(file, "..", part), "utf8"), /startServer|@node-rs/);
      assert.equal(await project.run([node, file, portal.endpoints[0]]), "done\n");
    });
    await check(`${name}: the member and the libraries bundle`, async () => {
      bundles.push([name, await bundle(project, "main.mjs")]);
    });
  }
  await portal.close();
  const next = [node, "node_modules/next/dist/bin/next"];
  const hasNext = await check("Next.js: the member and the libraries bundle", async () => {
    const output = await project.run([...next, "build"], { NEXT_TELEMETRY_DISABLED: "1" });
    assert.doesNotMatch(output, /warning/i);
  });

  rmSync(project.portal, { recursive: true });
  for (const [name, file] of bundles) {
    await check(`${name}: the bundle does the main job`, async () =>
      checkThreads(await project.runJob([node, file], { flags })),
    );
    await check(`${name}: the bundled libraries work`, () =>
      project.run([node, file, "libraries", project.outside()]),
    );
  }
  if (hasNext) await check("Next.js: a route does the main job", () => runInNext(project, next));
}

async function esbuild(project, input, format, name) {
  const file = join(project.outside(), name);
  const options = ["--bundle", "--platform=node", `--format=${format}`, "--log-level=warning"];
  const command = ["node_modules/.bin/esbuild", input, ...options, `--outfile=${file}`];
  assert.equal(await project.run(command), "");
  return file;
}

/** Checks that the I/O thread, the compaction thread and a password worker have all started. */
function checkThreads(log) {
  assert.ok(Number(/^threads: (\d+)/m.exec(log)?.[1]) >= 3, log);
}

async function runInNext(project, next) {
  const folder = project.outside();
  const serve = async (use) => {
    const server = project.start([...next, "start", "--hostname=127.0.0.1", "--port=0"], {
      NEXT_TELEMETRY_DISABLED: "1",
    });
    try {
      const url = await new Promise((resolve, reject) => {
        server.child.stdout.on("data", (text) => {
          const [found] = /http:\/\/127\.0\.0\.1:\d+/.exec(text) ?? [];
          if (found) resolve(found);
        });
        server.exited.then(({ output }) => reject(new Error(output)), reject);
      });
      await use(async (step) => {
        const body = JSON.stringify({ step, folder, flags });
        return (await fetch(`${url}/api/job`, { method: "POST", body })).text();
      });
    } finally {
      server.kill();
      await server.exited;
    }
  };
  await serve((post) => assert.rejects(post("crash")));
  await serve(async (post) => {
    checkThreads(checkLog(await post("restart")));
    assert.equal(await post("libraries"), "done");
  });
}
