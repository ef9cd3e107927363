// Runs the simulator's random scripts on the current client and on those of the releases, against
// one real member. The current client must always fit the sequential model. It must also reproduce
// every detail on which the releases agree, such as revisions and error messages. In concurrent
// programs, every call that succeeds on a release must succeed.
//
// The released code is built from its commits, so the tests are skipped without the git history.

import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { isDeepStrictEqual } from "node:util";
import { buildSync } from "esbuild";
import { afterAll, beforeAll, describe, expect, test, vi } from "vitest";
import { adapterSteps } from "../../sim/client/script/adapter-steps.ts";
import * as current from "../../sim/client/script/library.ts";
import {
  awaitingEach,
  clientFamilies,
  drawConcurrentScript,
  drawScript,
  findMismatch,
  runScript,
} from "../../sim/client/script/script.ts";
import { Random } from "../../src/base/random.ts";
import { Portal } from "../../src/portal.ts";
import { byLength } from "../support/length.ts";
import { patienceMs } from "./releases.mjs";

const commits = {
  "0.3.0": "6918a8fed81fa56baa1e8ce99c497e14d4864407",
  "0.4.0": "b750f5400f349ea5c2d8bf22799ce6eb66d21e43",
  "0.5.0": "8705dceb96dd5183628b250779bc91a666c3e06e",
};
const root = fileURLToPath(new URL("../..", import.meta.url));
const require = createRequire(import.meta.url);
const hasHistory = Object.values(commits).every(
  (commit) => spawnSync("git", ["cat-file", "-e", commit], { cwd: root }).status === 0,
);
const seeds = Array.from({ length: byLength({ short: 3, full: 5, long: 200 }) }, (_, at) => at + 1);
const adapters = ["keyv", "unstorage", "express-session", "express-rate-limit"];

function buildReleased(folder, commit) {
  mkdirSync(folder);
  const archive = join(folder, "sources.tar");
  execFileSync("git", ["archive", "-o", archive, commit, "src"], { cwd: root });
  execFileSync("tar", ["-xf", archive], { cwd: folder });
  // The generated codecs are not in git. They follow from etcd's protocol, which all releases share.
  const codecs = "src/wire/generated";
  cpSync(join(root, codecs), join(folder, codecs), { recursive: true });
  const lines = ["client/index", ...adapters.map((name) => `adapters/${name}`)]
    .filter((name) => existsSync(join(folder, `src/${name}.ts`)))
    .map((name) => `export * from "./src/${name}.ts";`);
  const outfile = join(folder, "client.cjs");
  buildSync({
    stdin: { contents: lines.join("\n"), resolveDir: folder },
    bundle: true,
    platform: "node",
    target: "node20",
    define: { "import.meta.url": JSON.stringify(import.meta.url) },
    nodePaths: [join(root, "node_modules")],
    outfile,
  });
  return require(outfile);
}

/** Lists the places where all `released` values agree and `actual` differs. It may have more fields. */
function findChanges(actual, released, path) {
  const [first] = released;
  const isObject = (value) => typeof value === "object" && value !== null;
  if ([actual, ...released].every(isObject))
    return Object.getOwnPropertyNames(first).flatMap((name) =>
      findChanges(
        actual[name],
        released.map((one) => one[name]),
        `${path}.${name}`,
      ),
    );
  const isAgreed = released.every((one) => isDeepStrictEqual(one, first));
  return isAgreed && actual !== first ? [{ path, released: first, actual }] : [];
}

describe.skipIf(!hasHistory)("the current client", () => {
  const libraries = { current };
  let folder;
  let portal;
  beforeAll(async () => {
    // Typed views warn when a script drops hidden fields.
    vi.spyOn(process, "emitWarning").mockImplementation(() => {});
    folder = mkdtempSync(join(tmpdir(), "portal-released-"));
    for (const [version, commit] of Object.entries(commits))
      libraries[version] = buildReleased(join(folder, version), commit);
    portal = await Portal.start({ memory: true });
  }, patienceMs);
  afterAll(async () => {
    vi.restoreAllMocks();
    await portal?.close();
    rmSync(folder, { recursive: true, force: true });
  });

  async function run(version, script, options) {
    const library = libraries[version];
    const client = new library.Client({
      endpoints: portal.endpoints,
      namespace: "script/",
      timeoutMs: patienceMs,
      ...options,
    });
    return await runScript(script, library, () => client).finally(() => client.close());
  }

  test.each(seeds)(
    "completes the concurrent calls that a release completes, for seed %i",
    async (seed) => {
      const script = drawConcurrentScript(new Random(seed), 4);
      const actual = await run("current", script, { timeoutMs: 30_000 });
      // A release may deadlock until its time limit, so the releases run side by side with a short one.
      const released = await Promise.all(
        Object.keys(commits).map(async (version) => {
          const options = { namespace: `${version}/`, timeoutMs: 1_000 };
          return { version, outcomes: await run(version, script, options) };
        }),
      );
      const regressions = released.flatMap(({ version, outcomes }) =>
        script
          .flat()
          .flatMap(({ text }, at) =>
            actual[at]?.error && !outcomes[at]?.error
              ? `${text} succeeds on ${version}, but fails with: ${actual[at].message}`
              : [],
          ),
      );
      expect(regressions).toEqual([]);
      // A deadlock that the limit for slow functions resolves shows here, because it changes the order.
      expect(findMismatch(script, actual)).toBeUndefined();
    },
  );

  describe.each([
    ["keys, typed views and recipes", clientFamilies, ["0.3.0", "0.4.0"]],
    ["the adapters", adapterSteps, ["0.4.0"]],
  ])("on %s", (_, families, versions) => {
    test.each(seeds)("agrees with the releases and the model, for seed %i", async (seed) => {
      const pipelined = drawScript(new Random(seed), 30, families);
      const script = awaitingEach(pipelined);
      const actual = await run("current", script);
      const released = [];
      for (const version of versions) released.push(await run(version, script));
      const changes = script.flatMap(([{ text }], at) =>
        findChanges(
          actual[at],
          released.map((outcomes) => outcomes[at]),
          `step ${at}, ${text}`,
        ),
      );
      expect(changes).toEqual([]);
      expect(findMismatch(script, actual)).toBeUndefined();
      // The releases reorder some pipelines depending on timing, so only the model judges these.
      expect(findMismatch(pipelined, await run("current", pipelined))).toBeUndefined();
    });
  });
});
