// Runs a program with an embedded member on a real file system that loses power, hangs or fills up.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { isLong } from "../support/length.ts";
import { cutPower, dieWithParent, LoopDisk, prepareLoopDisks } from "../support/loop-disk.mjs";

const skipReason = prepareLoopDisks();
beforeEach(({ skip }) => skip(skipReason !== undefined, skipReason));

/** Prints each acknowledged write as "KEY NUMBER", and a tick after each read that a timer makes. */
const program = `
  import { writeSync } from "node:fs";
  import { Portal } from "${new URL("../../dist/src/index.js", import.meta.url)}";
  const { client } = await Portal.start(JSON.parse(process.argv[1]));
  const say = (...words) => writeSync(1, words.join(" ") + "\\n");
  for (const key of ["put", "ttl", "update"]) say("found-" + key, (await client.get(key))?.text.trim() ?? 0);
  let ticks = 0;
  setInterval(() => client.get("other").then(() => say("ticks", ++ticks)), 20);
  for (let n = 1; ; n++) {
    // The pause keeps the control below the size of a flush, so that its database still opens.
    await new Promise((resolve) => setTimeout(resolve, 10));
    const value = String(n).padEnd(Number(process.argv[2]));
    try {
      await client.put("put", value).then(() => say("put", n));
      await client.put("ttl", value, { ttlMs: 3_600_000 }).then(() => say("ttl", n));
      await client.update("update", () => value).then(() => say("update", n));
    } catch (error) {
      say(error.reason, n);
    }
  }`;

test.runIf(isLong)(
  "the control, a member that does not sync, loses acknowledged writes",
  async () => {
    expect(await keysLostInCut({ "unsafe-no-fsync": "true" })).not.toEqual([]);
  },
);

describe.each(["false", "true"])("with blocking-wal-writes=%s", (value) => {
  const flags = { "blocking-wal-writes": value };

  test("a power cut loses no acknowledged write", async () => {
    expect(await keysLostInCut(flags)).toEqual([]);
  });

  test.runIf(isLong || value === "false")(
    "a full disk refuses writes, and reads continue",
    async () => {
      const app = await startApp(await mountDisk(), flags, 50_000);
      await app.disk.fill();
      await app.advance("noSpace", 1);
      await app.advance("ticks", 5);
    },
  );
});

test("by default, a hung disk stops neither timers nor reads", async () => {
  const app = await startApp(await mountDisk(), {});
  await app.disk.freeze();
  await app.advance("ticks", 50);
  await app.disk.thaw();
  await app.advance("update", 5);
});

async function keysLostInCut(flags) {
  const disk = await mountDisk();
  const app = await startApp(disk, { ...flags, "backend-batch-interval": "1h" });
  await disk.sync();
  await app.advance("update", 20);
  await cutPower([app]);
  const { seen } = await startApp(disk, flags);
  return ["put", "ttl", "update"].filter((key) => seen[`found-${key}`] < app.seen[key]);
}

async function mountDisk() {
  const disk = await LoopDisk.mount();
  onTestFinished(() => disk.remove());
  return disk;
}

async function startApp(disk, flags, valueBytes = 10) {
  const options = JSON.stringify({ dataDir: join(disk.folder, "data"), flags });
  const [command, ...args] = [...dieWithParent, process.execPath, "--input-type=module"];
  const child = spawn(command, [...args, "--eval", program, options, String(valueBytes)], {
    stdio: ["ignore", "pipe", "inherit"],
  });
  const closed = once(child, "close");
  const kill = () => child.kill("SIGKILL") && closed;
  onTestFinished(() => disk.thaw().then(kill));
  const seen = {};
  createInterface(child.stdout).on("line", (line) => {
    const [name, number] = line.split(" ");
    seen[name] = Number(number);
  });
  const advance = (name, steps) =>
    expect.poll(() => seen[name] ?? 0).toBeGreaterThanOrEqual((seen[name] ?? 0) + steps);
  await advance("update", 1);
  return { disk, seen, advance, kill, pause: () => child.kill("SIGSTOP") };
}
