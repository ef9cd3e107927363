// Runs the console blocks of the README's tour and the commands of its table of parts, against
// `npm start`. Only the ports differ.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { isAsDocumented, tourSteps } from "../support/manual-page.ts";
import { ManualShell } from "../support/manual-shell.ts";

const root = join(import.meta.dirname, "../..");
const readme = readFileSync(join(root, "README.md"), "utf8");
const steps = tourSteps(readme);

/** How to run each command of the table. `suffix` gives it the test's address and input. */
const parts: Record<string, { prints: string; suffix?: string; isServer?: true }> = {
  "bin/portal put colour green": { prints: "OK" },
  "node examples/cluster.mjs": { prints: "still here" },
  "node examples/native.mjs": { suffix: "127.0.0.1:2402", prints: "colour: green" },
  "curl 127.0.0.1:2377/manage/agents": { suffix: "--silent --fail", prints: '"name":' },
  "node examples/resolver.mjs": { suffix: "127.0.0.1:2379", prints: "two: hello, Ann" },
  "node examples/service.mjs": { suffix: "127.0.0.1:2379", isServer: true, prints: "listening" },
  "node examples/service-client.mjs": { suffix: "127.0.0.1:2379", prints: "Hello Ann" },
  "node examples/cache.mjs": { suffix: "127.0.0.1:2379", prints: "ann is 30, 30, 30" },
  "node examples/echo/server.mjs": { suffix: "2403", isServer: true, prints: "echo server on" },
  "node examples/echo/client.mjs": { suffix: "2403 <<< hello", prints: "hello" },
};

let shell: ManualShell;
beforeAll(async () => {
  shell = await ManualShell.start();
  const { lines } = await shell.run(`ln -s '${root}/bin' '${root}/examples' .
    node '${root}/tools/start.mjs' --data-dir data --transfer-listen 127.0.0.1:2401 \\
      --listen-native-urls 127.0.0.1:2402 \\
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

test("every command in the table of parts is tested", () => {
  const table = readme.split("\n\n").find((block) => block.startsWith("| Part |")) ?? "";
  const commands = Array.from(table.matchAll(/`(.+?)`/g), ([, command]) => command);
  expect(commands).toEqual(Object.keys(parts));
});

test.for(Object.entries(parts))("%s shows its part running", async ([command, part]) => {
  const line = `${command.replace("2377", "2401")} ${part.suffix ?? ""}`;
  // A server runs until the shell is closed.
  const { lines, hasFailed } = await shell.run(part.isServer ? `head -n 1 < <(${line})` : line);
  expect(lines.join("\n")).toContain(part.prints);
  expect(hasFailed).toBe(false);
});
