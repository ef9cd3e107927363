// Runs the programs in examples/ that need a server against a Portal member. Set PORTAL_TEST_STORE
// to an etcd endpoint to run them against etcd instead.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { Client } from "../src/client/index.ts";
import { Portal } from "../src/portal.ts";
import { examplesFolder, runExampleIn } from "./support/run-example.ts";

const { PORTAL_TEST_STORE: etcd } = process.env;

describe(etcd ? "on etcd" : "on a Portal member", () => {
  let portal: Portal | undefined;
  let endpoint = etcd as string;
  const run = (example: string, ...args: string[]) =>
    runExampleIn(tmpdir(), example, endpoint, ...args);

  beforeAll(async () => {
    if (!etcd) {
      portal = await Portal.start({ memory: true });
      endpoint = portal.endpoints[0] as string;
    }
    const client = new Client({ endpoints: endpoint });
    await client.delete({ all: true });
    await client.close();
  });
  afterAll(() => portal?.close());

  it("client.mjs writes, claims and watches keys", async () => {
    expect((await run("client.mjs")).split("\n")).toEqual([
      "colour: green",
      "claimed: true",
      "put    config/colour green",
      "put    jobs/1 me",
      "put    config/colour blue",
      "delete jobs/1 ",
      "",
    ]);
  });

  it("feature-flags.mjs follows changes and refuses an invalid flag", async () => {
    expect((await run("feature-flags.mjs")).split("\n")).toEqual([
      "checkout for user 42: false",
      "checkout for user 42: true",
      '{"checkout":{"percent":50},"debug":{"percent":100}}',
      "invalidValue example/flags/checkout",
      "",
    ]);
  });

  it("job-queue.mjs finishes every job once", async () => {
    const lines = (await run("job-queue.mjs")).trim().split("\n");
    expect(lines.sort()).toEqual(["done: BREAD", "done: SALT", "done: TEA", "waiting: 0"]);
  });

  it("cron.mjs hands over the leadership and repeats no tick", async () => {
    const output = await run("cron.mjs");
    expect(output.match(/^\w/gm)?.join("")).toMatch(/^(aabb|bbaa)$/);
    expect(new Set(output.match(/\d+/g)).size).toBe(4);
  });

  it("broker.mjs delivers each message to every plain subscriber and to one queue subscriber", async () => {
    const lines = (await run("broker.mjs")).trim().split("\n");
    const of = (who: string) =>
      lines.filter((line) => line.startsWith(who)).map((line) => line.slice(who.length));
    expect(of("recorded: ")).toEqual(["tea", "bread", "salt"]);
    expect(of("packed: ").sort()).toEqual(["bread", "salt", "tea"]);
  });

  it("service.mjs is discovered, answers a call and exits cleanly on SIGTERM", async () => {
    const service = spawn(process.execPath, [join(examplesFolder, "service.mjs"), endpoint]);
    try {
      const [line] = await once(service.stdout, "data");
      expect(String(line)).toMatch(/^greeter listening on 127\.0\.0\.1:\d+\n$/);
      expect(await run("service-client.mjs", "Bob")).toBe("Hello Bob\n");
      service.kill("SIGTERM");
      expect(await once(service, "exit")).toEqual([0, null]);
    } finally {
      service.kill("SIGKILL");
    }
  });

  it("cache.mjs loads a value once for three caches, and again after a change", async () => {
    expect((await run("cache.mjs")).split("\n")).toEqual([
      "loading ann",
      "ann is 30, 30, 30",
      "ann is 30, 30, 30",
      "loading ann",
      "ann is 31, 31, 31",
      "",
    ]);
  });

  it("resolver.mjs finds servers by name and drops a server that leaves", async () => {
    expect((await run("resolver.mjs")).split("\n")).toEqual([
      "[ 'one: hello, Ann', 'two: hello, Ann' ]",
      "[ 'two: hello, Ann' ]",
      "",
    ]);
  });
});
