// Takes the README's tour in a project that has installed the package, as the package's own pages
// describe it. Only the ports differ.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { codeBlocks } from "../support/code-blocks.ts";
import { freePorts } from "../support/free-ports.mjs";
import { isAsDocumented, tourSteps } from "../support/manual-page.ts";
import { until } from "../support/until.mjs";
import { Shell } from "./shell.mjs";

export async function checkTour({ folder, environment }, { add }) {
  const [client, peer, dashboard, site] = await freePorts(4);
  const shell = new Shell(folder, { ...environment, PORTAL_ENDPOINTS: `127.0.0.1:${client}` });
  const read = (page) =>
    readFileSync(join(folder, "node_modules/portal-kv", page), "utf8")
      .replace(/(npx |bin\/)portal /g, "npx --no -- portal ")
      .replace(/portal server/g, `$& ${listenFlags(client, peer)}`)
      .replace(/portal transfer/g, `$& --listen 127.0.0.1:${dashboard}`)
      .replace(/\b2379\b/g, client)
      .replace(/\b8080\b/g, site);
  const jobs = [];
  const start = (line) => {
    jobs.unshift(shell.start(line));
    return jobs[0];
  };
  await shell.run(`${add} zod@4.6.7`);
  try {
    const blocks = codeBlocks(read("docs/start/install.md"));
    const { text } = blocks.find((block) => block.text.includes("portal agent"));
    // The lines with a comment are the servers.
    for (const [command, comment] of text.split("\n").map((line) => line.split(" # ")))
      await (comment ? start(command).prints(/\S/) : shell.run(command));
    await runCommands(read("README.md"), shell, start);
    await runPrograms(read("README.md"), shell, start);
    assert.match(await (await fetch(`http://127.0.0.1:${dashboard}`)).text(), /<title>Portal/);
  } finally {
    for (const job of jobs) await job.stop();
  }
}

export function listenFlags(client, peer) {
  const url = (port) => `http://127.0.0.1:${port}`;
  return `--listen-client-urls ${url(client)} --listen-peer-urls ${url(peer)} --listen-native-urls ''`;
}

async function runCommands(readme, shell, start) {
  for (const { command, expected } of tourSteps(readme)) {
    if (command.includes("portal watch")) {
      await start(command).prints(new RegExp(`^${expected.join("\n")}\n$`));
    } else {
      const output = await shell.run(command.replace(/^curl/, "curl --silent"));
      assert.ok(isAsDocumented(expected, output.trimEnd().split("\n")), output);
    }
  }
}

async function runPrograms(readme, shell, start) {
  for (const { text } of codeBlocks(readme)) {
    const name = /^\/\/ (\w+\.mjs)/.exec(text)?.[1];
    if (name) writeFileSync(join(shell.folder, name), text);
  }
  assert.equal(await shell.run("node embedded.mjs"), "hello\n");
  const watcher = start("node flags.mjs watch");
  await until("the watcher prints the flag", async () => {
    await shell.run("node flags.mjs");
    return watcher.output().startsWith("checkout { on: true }\n");
  });
}
