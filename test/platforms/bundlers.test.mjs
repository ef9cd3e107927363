// Tests bundlers. Each bundler runs with its defaults for Node, and its output runs where no
// package is installed.
import assert from "node:assert/strict";
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, test } from "vitest";
import { useFolder } from "../support/hooks.mjs";
import { checkLog, Project } from "./project.mjs";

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

const next = [node, "node_modules/next/dist/bin/next"];

const folder = useFolder("bundlers");
let project;
/** The entry file of each bundler's bundle of main.mjs. */
const bundles = {};

beforeAll(() => {
  project = new Project(folder, { hasTools: true });
});

describe("bundling", () => {
  let portal;
  beforeAll(async () => {
    const { Portal } = await import("portal-kv");
    portal = await Portal.start({ memory: true });
  });
  afterAll(() => portal?.close());

  describe.for(Object.entries(bundlers))("%s", ([name, bundle]) => {
    test("a client's bundle has no server and no addon", async () => {
      const file = await bundle(project, "client-only.mjs");
      for (const part of readdirSync(join(file, "..")))
        assert.doesNotMatch(readFileSync(join(file, "..", part), "utf8"), /startServer|@node-rs/);
      assert.equal(await project.run([node, file, portal.endpoints[0]]), "done\n");
    });

    test("the member and the libraries bundle", async () => {
      bundles[name] = await bundle(project, "main.mjs");
    });
  });

  test("Next.js: the member and the libraries bundle", async () => {
    const output = await project.run([...next, "build"], { NEXT_TELEMETRY_DISABLED: "1" });
    assert.doesNotMatch(output, /warning/i);
  });
});

describe("without the package", () => {
  beforeAll(() => rmSync(project.portal, { recursive: true }));

  describe.for(Object.keys(bundlers))("%s", (name) => {
    beforeEach(({ skip }) => skip(bundles[name] === undefined, "there is no bundle"));

    test("the bundle does the main job", async () =>
      checkThreads(await project.runJob([node, bundles[name]], { flags })));

    test("the bundled libraries work", () =>
      project.run([node, bundles[name], "libraries", project.outside()]));
  });

  test("Next.js: a route does the main job", () => runInNext(project, next));
});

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
