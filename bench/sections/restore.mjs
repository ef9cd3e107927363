// Measures a restore: the time from the start of `snapshot restore` until a member serves the data.
// Each server restores the snapshot that it saved before the first round, with its own tools.
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { allKeys } from "../../dist/src/index.js";
import { binary } from "../../test/interop/binaries.mjs";
import { capture } from "../support/h2load.mjs";
import { elapsedMs } from "../support/measure.mjs";
import { millionKeys } from "../support/million-keys.mjs";
import { loadFiles } from "../support/page-cache.mjs";

export const title = "A restore";

export async function setUp(context) {
  const { server, folder, start } = context;
  const { keys, dataDir } = await millionKeys(context);
  const isEtcd = server.name === "etcd";
  const snapshot = (tool, ...words) =>
    capture(isEtcd ? binary(tool) : server.command.at(-2), ["snapshot", ...words]);
  const pathOf = (name) => join(folder, `${server.name} ${name}`);
  const formats = { "a snapshot": [], ...(!isEtcd && { "an archive": ["--archive"] }) };
  loadFiles(dataDir);
  const store = await start({ dataDir });
  const endpoints = `--endpoints=${store.members[0].endpoint}`;
  for (const [format, flags] of Object.entries(formats))
    await snapshot("etcdctl", "save", pathOf(format), endpoints, ...flags);
  await store.stop();
  return { keys, formats: Object.keys(formats), snapshot, pathOf };
}

export async function run({ start, record }, { keys, formats, snapshot, pathOf }) {
  for (const format of formats) {
    const dataDir = pathOf("restored");
    loadFiles(pathOf(format));
    const restoreMs = await elapsedMs(() =>
      snapshot("etcdutl", "restore", pathOf(format), `--data-dir=${dataDir}`),
    );
    const store = await start({ dataDir });
    const startMs = store.members[0].process.readyAfterMs;
    record(`Restoring ${format}, s`, restoreMs / 1000);
    record(`Restoring ${format} and starting the member, s`, (restoreMs + startMs) / 1000);
    assert.equal((await store.client().kv.count(allKeys)).count, keys);
    await store.stop();
    rmSync(dataDir, { recursive: true });
  }
}
