// Runs the console blocks of the README's tour as they are written, against `npm start`.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { isAsDocumented, tourSteps } from "../support/manual-page.ts";
import { ManualShell } from "../support/manual-shell.ts";

const root = join(import.meta.dirname, "../..");
const steps = tourSteps(readFileSync(join(root, "README.md"), "utf8"));

let shell: ManualShell;
beforeAll(async () => {
  shell = await ManualShell.start();
  const { lines } = await shell.run(`ln -s '${root}/bin' '${root}/examples' .
    node '${root}/tools/start.mjs' --data-dir data --transfer-listen 127.0.0.1:2401 \\
      --listen-client-urls http://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380 &
    start=$!
    until grep -qs dashboard background.log || ! kill -0 $start; do sleep 0.1; done
    cat background.log`);
  expect(lines.join("\n")).toContain("http://127.0.0.1:2401");
});
afterAll(async () => {
  // The workers are outside the shell's process group, and only `npm start` can stop them.
  await shell.run("kill -TERM $start; wait $start");
  shell.close();
});

test("the tour writes, watches and deploys", () => {
  const commands = steps.map(({ command }) => command).join("\n");
  expect(commands).toMatch(/portal put.*portal watch.*portal worker deploy.*curl/s);
});

test.for(steps)("$command prints what the README shows", async ({ command, expected = [] }) => {
  // A watch continues until the reader interrupts it.
  const isWatch = command.includes("portal watch");
  const script = isWatch ? `head -n ${expected.length} < <(${command})` : command;
  const { lines, hasFailed } = await shell.run(script.replace(/^curl/, "curl --silent"));
  expect(hasFailed || !isAsDocumented(expected, lines), lines.join("\n")).toBe(false);
});
