// Checks the current type declarations. They must follow the public API rules, be complete without
// their internal members, and accept the JavaScript examples and guides of each release.
import { join } from "node:path";
import { expect, test } from "vitest";
import { packageCommand, run } from "../../tools/support.mjs";
import { patienceMs, releasedFolder } from "./releases.mjs";

/**
 * Expected errors: places where TypeScript would need a type argument or a check, and a call that a
 * guide deliberately gets wrong.
 */
const onlyJavaScript = [
  "1/programs/client-guide.mjs(20,45)",
  "1/programs/cluster.mjs(54,15)",
  "1/programs/events-guide.mjs(17,19)",
  "1/programs/micro-guide.mjs(24,36)",
  "2/programs/client-guide.mjs(19,45)",
  "2/programs/cluster.mjs(54,15)",
  "2/programs/events-guide.mjs(17,19)",
  "2/programs/groupcache-guide.mjs(36,45)",
  "2/programs/micro-guide.mjs(24,36)",
  "3/programs/client-guide.mjs(19,45)",
  "3/programs/cluster.mjs(54,15)",
  "3/programs/events-guide.mjs(17,19)",
  "3/programs/groupcache-guide.mjs(36,45)",
  "3/programs/micro-guide.mjs(24,36)",
  "4/programs/client-guide.mjs(21,45)",
  "4/programs/cluster.mjs(54,15)",
  "4/programs/events-guide.mjs(17,19)",
  "4/programs/groupcache-guide.mjs(36,45)",
  "4/programs/micro-guide.mjs(24,36)",
  "5/programs/client-guide.mjs(21,45)",
  "5/programs/cluster.mjs(54,15)",
  "5/programs/events-guide.mjs(17,19)",
  "5/programs/groupcache-guide.mjs(36,45)",
  "5/programs/micro-guide.mjs(24,36)",
  "6/programs/client-guide.mjs(22,45)",
  "6/programs/cluster.mjs(54,15)",
  "6/programs/events-guide.mjs(17,19)",
  "6/programs/groupcache-guide.mjs(36,45)",
  "6/programs/micro-guide.mjs(24,36)",
];

test("all entry points follow the rules for public types", { timeout: patienceMs }, async () => {
  const script = join(releasedFolder, "public-types.mjs");
  expect(await run(process.execPath, [script], { capture: true })).toMatchObject({
    status: 0,
    output: "",
  });
});

test("released examples compile against the current types", { timeout: patienceMs }, async () => {
  const words = ["-p", join(releasedFolder, "tsconfig.examples.json"), "--pretty", "false"];
  const { output } = await run(packageCommand("tsc"), words, { capture: true });
  expect(output.match(/(?<=released\/)\S+(?=: error)/g), output).toEqual(onlyJavaScript);
});
