// Keeps a node running while you work on a scenario. DIRECTORY identifies the node.
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { fail, say } from "../../../tools/support.mjs";
import { portalArchives } from "./images.mjs";
import { defaultSetup, diagnose, enter, importImages, startNode, stepRunnerIn } from "./node.mjs";

const usage = `usage: node test/deploy/node/dev.mjs COMMAND
  start DIRECTORY [--bare]             runs a node until it is interrupted; --bare creates no cluster
  exec DIRECTORY PROGRAM ...           runs a program in the node, such as kubectl or bash
  steps DIRECTORY SCENARIO [PATTERN]   runs the scenario's steps whose names match
  reload DIRECTORY                     rebuilds Portal's images for the containers that start later`;

const [command, directory, ...words] = process.argv.slice(2);
if (directory === undefined) fail(usage);
const record = join(directory, "node.json");

if (command === "start") {
  const node = await startNode();
  mkdirSync(directory, { recursive: true });
  writeFileSync(record, JSON.stringify(node));
  if (words[0] !== "--bare") await runSteps(node, defaultSetup);
  say(`the node runs in ${node.folder} until process ${process.pid} exits`);
} else if (command === "exec") {
  const [status] = await once(enter(runningNode(), words), "exit");
  process.exitCode = status ?? 1;
} else if (command === "steps") {
  await runSteps(runningNode(), resolve(words[0]), words[1]);
} else if (command === "reload") {
  const node = runningNode();
  await importImages(node, portalArchives(node.folder));
} else {
  fail(usage);
}

function runningNode() {
  const node = existsSync(record) && JSON.parse(readFileSync(record, "utf8"));
  return node && existsSync(node.folder) ? node : fail(`no node runs for ${directory}. Start one.`);
}

/** Runs the steps whose titles match `pattern`, until one fails. A failure leaves the node running. */
async function runSteps(node, scenario, pattern = "") {
  const { steps } = await import(scenario);
  const runner = stepRunnerIn(node, scenario);
  try {
    for (const title of Object.keys(steps).filter((one) => new RegExp(pattern).test(one))) {
      say(title);
      await runner.run(title);
    }
  } catch (error) {
    console.error(`${error.message}\n${await diagnose(node)}`);
    process.exitCode = 1;
  } finally {
    await runner.close();
  }
}
