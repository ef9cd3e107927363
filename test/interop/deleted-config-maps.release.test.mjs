// Runs the first command of docs/operate/backup.md under a real Kubernetes API server.
import { execFile } from "node:child_process";
import { mkdirSync, readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { promisify } from "node:util";
import { expect, onTestFinished, test } from "vitest";
import { portalScript } from "../support/servers.mjs";
import { configMaps, installApiServer, startApiServerOn } from "./api-server.mjs";
import { serverKinds, startServerForTest, temporaryPaths } from "./fixtures.mjs";

const newPath = temporaryPaths("config-maps");
const guide = readFileSync(new URL("../../docs/operate/backup.md", import.meta.url), "utf8");
const [, documented] = /```\w+.*\nportal (.*)/.exec(guide);
const count = 1_000;

test.each(serverKinds)("%s: one command brings back 1,000 compacted ConfigMaps", async (kind) => {
  installApiServer();
  const { endpoint } = await startServerForTest(kind);
  const call = await startApiServerOn([endpoint], onTestFinished);
  const cwd = newPath("work");
  mkdirSync(cwd);
  const portal = async (...args) =>
    (await promisify(execFile)(portalScript, [...args, `--endpoints=${endpoint}`], { cwd })).stdout;
  const create = (name, state) => call("POST", configMaps, { metadata: { name }, data: { state } });
  const list = async () => JSON.parse(await call("GET", configMaps));
  const contentsOf = ({ items }) =>
    Object.fromEntries(items.map(({ metadata, data }) => [metadata.name, [metadata.uid, data]]));

  await portal("backup", "./backups");
  for (let at = 0; at < count; at += 1) await create(`job-${at}`, String(at).repeat(500));
  await portal("backup", "./backups");
  const before = await list();
  const time = new Date().toISOString();
  await call("DELETE", configMaps);
  expect((await list()).items).toEqual([]);
  await portal("backup", "./backups");
  await create("job-7", "created again");
  await create("later", "0");
  const after = await list();
  await portal("compact", after.metadata.resourceVersion, "--physical");
  await expect(portal("get", "x", "--rev", before.metadata.resourceVersion)).rejects.toThrow(
    "compacted",
  );

  // A controller watches, and another one keeps writing.
  const added = followAddedJobs(call, after.metadata.resourceVersion);
  const words = documented.replace(/(?<=--to )\S+/, time).split(" ");
  let output;
  const reverting = portal(...words, "--yes").then(
    (text) => (output = text),
    (error) => (output = String(error)),
  );
  const meanwhile = [];
  while (output === undefined)
    meanwhile.push(JSON.parse(await create(`new-${meanwhile.length}`, "")));
  await reverting;

  expect(output).toContain(`Reverted ${count - 1} keys.`);
  await expect.poll(() => added.size, { timeout: 60_000 }).toBe(count - 1);
  expect(contentsOf(await list())).toEqual({
    ...contentsOf(before),
    ...contentsOf(after),
    ...contentsOf({ items: meanwhile }),
  });
  const revived = JSON.parse(await call("GET", `${configMaps}/job-8`));
  await call("PUT", `${configMaps}/job-8`, { ...revived, data: { state: "updated" } });
});

/** Like an informer, it resumes after the last event if the API server drops it for being slow. */
function followAddedJobs(call, start) {
  const names = new Set();
  const follow = async () => {
    for (let version = start; ; ) {
      const input = await call.stream("GET", `${configMaps}?watch=true&resourceVersion=${version}`);
      for await (const line of createInterface({ input })) {
        const { type, object } = JSON.parse(line);
        if (type === "ERROR") return;
        version = object.metadata.resourceVersion;
        if (type === "ADDED" && object.metadata.name.startsWith("job-"))
          names.add(object.metadata.name);
      }
    }
  };
  // The watch fails when the API server stops.
  follow().catch(() => {});
  return names;
}
