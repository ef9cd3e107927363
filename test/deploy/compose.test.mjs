// Tests the Compose file. Docker Compose validates and resolves it, and each service then runs
// in the image with its own command, variables, volume and memory limit.
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, test } from "vitest";
import { root } from "../../tools/support.mjs";
import { useFolder } from "../support/hooks.mjs";
import { condaPrograms } from "./conda.mjs";
import { buildImage, Engine, output } from "./containers.mjs";

const members = ["member1", "member2", "member3"];

const folder = useFolder("compose");
let services;

beforeAll(async () => {
  const compose = join(condaPrograms({ "docker-compose": "5.5.1" }), "docker-compose");
  const file = join(root, "deploy/compose/compose.yaml");
  const resolved = await output([compose, "--file", file, "config", "--format", "json"]);
  ({ services } = JSON.parse(resolved));
});

test("the services use this version's image, and publish only on loopback", () => {
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
  assert.deepEqual(Object.keys(services).sort(), ["dashboard", ...members]);
  for (const { image, ports, read_only } of Object.values(services)) {
    const addresses = ports.map((port) => port.host_ip);
    assert.deepEqual([image, addresses, read_only], [`portal:${version}`, ["127.0.0.1"], true]);
  }
  const { context, dockerfile } = services.member1.build;
  assert.ok(existsSync(join(context, dockerfile)));
});

describe("the running services", () => {
  let image;
  let engine;
  beforeAll(async () => {
    image = await buildImage(folder);
    engine = await Engine.start(folder, Object.keys(services));
  });
  afterAll(() => engine?.close());

  const volumes = {};
  const containers = {};
  const up = (names) => {
    for (const name of names) {
      const { command, environment: env, mem_limit, volumes: used = [] } = services[name];
      for (const { source, target } of used) volumes[source] ??= engine.createVolume(image, target);
      const mounts = Object.fromEntries(
        used.map(({ source, target }) => [target, volumes[source]]),
      );
      const memoryMiB = mem_limit / 1024 / 1024;
      containers[name] = engine.run(image, { name, command, env, mounts, memoryMiB });
    }
    return Promise.all(names.map((name) => containers[name].healthy()));
  };
  const publishedAt = (name) =>
    `http://${engine.addressOf(name)}:${services[name].ports[0].target}`;

  test("the members form one cluster, and the dashboard serves", async () => {
    await up(members);
    await up(["dashboard"]);
    await containers.member1.exec("etcdctl", "put", "greeting", "hello");
    assert.equal(await containers.member3.exec("etcdctl", "get", "greeting"), "greeting\nhello\n");
    assert.match(await engine.get(`${publishedAt("member2")}/health`), /"true"/);
    assert.match(await engine.get(publishedAt("dashboard")), /<title>Portal/);
    assert.match(await engine.get(`${publishedAt("dashboard")}/manage/workers`), /^[[{]/);
  });

  test("a member without a quorum is unhealthy, and recovers with the others", async () => {
    const others = members.slice(1);
    for (const name of others) await containers[name].stop("KILL");
    await assert.rejects(containers.member1.checkHealth(), { code: 1 });
    await up(others);
    await containers.member1.healthy();
    assert.equal(await containers.member2.exec("etcdctl", "get", "greeting"), "greeting\nhello\n");
  });

  test("every service stops on SIGTERM", async () => {
    for (const name of ["dashboard", ...members])
      assert.equal(await containers[name].stop(), 0, containers[name].log);
  });
});
