// The part for the Compose file. Docker Compose validates and resolves it, and each service then runs
// in the image with its own command, variables, volume and memory limit.
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../tools/support.mjs";
import { condaPrograms } from "./conda.mjs";
import { buildImage, download as downloadEngine, Engine, output } from "./containers.mjs";

const checkTimeoutMs = 180_000;
const members = ["member1", "member2", "member3"];

export function download() {
  downloadEngine();
  return join(condaPrograms({ "docker-compose": "5.5.1" }), "docker-compose");
}

export async function run({ checks, folder }) {
  const check = (name, body) => checks.check(`compose: ${name}`, body, checkTimeoutMs);
  const file = join(root, "deploy/compose/compose.yaml");
  const resolved = await output([download(), "--file", file, "config", "--format", "json"]);
  const { services } = JSON.parse(resolved);

  await check("the services use this version's image, and publish only on loopback", () => {
    const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
    assert.deepEqual(Object.keys(services).sort(), ["dashboard", ...members]);
    for (const { image, ports, read_only } of Object.values(services)) {
      const addresses = ports.map((port) => port.host_ip);
      assert.deepEqual([image, addresses, read_only], [`portal:${version}`, ["127.0.0.1"], true]);
    }
    const { context, dockerfile } = services.member1.build;
    assert.ok(existsSync(join(context, dockerfile)));
  });

  const image = await buildImage(folder);
  const engine = await Engine.start(folder, Object.keys(services));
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

  try {
    await check("the members form one cluster, and the dashboard serves", async () => {
      await up(members);
      await up(["dashboard"]);
      await containers.member1.exec("etcdctl", "put", "greeting", "hello");
      assert.equal(
        await containers.member3.exec("etcdctl", "get", "greeting"),
        "greeting\nhello\n",
      );
      assert.match(await engine.get(`${publishedAt("member2")}/health`), /"true"/);
      assert.match(await engine.get(publishedAt("dashboard")), /<title>Portal/);
      assert.match(await engine.get(`${publishedAt("dashboard")}/manage/workers`), /^[[{]/);
    });
    await check(
      "a member without a quorum is unhealthy, and recovers with the others",
      async () => {
        const others = members.slice(1);
        for (const name of others) await containers[name].stop("KILL");
        await assert.rejects(containers.member1.checkHealth(), { code: 1 });
        await up(others);
        await containers.member1.healthy();
        assert.equal(
          await containers.member2.exec("etcdctl", "get", "greeting"),
          "greeting\nhello\n",
        );
      },
    );
    await check("every service stops on SIGTERM", async () => {
      for (const name of ["dashboard", ...members])
        assert.equal(await containers[name].stop(), 0, containers[name].log);
    });
  } finally {
    engine.close();
  }
}
