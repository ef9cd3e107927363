// Tests the container image: a member under a memory limit, and the image in the place of
// etcd's with TLS and in backup jobs.
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, test } from "vitest";
import { useFolder } from "../support/hooks.mjs";
import { buildImage, Engine, output } from "./containers.mjs";

const mebibyte = 1024 * 1024;

const folder = useFolder("image");
const images = {};
let engine;

beforeAll(async () => {
  images.user = await buildImage(folder);
  images.root = await buildImage(folder, "root");
  engine = await Engine.start(folder, ["member"]);
});
afterAll(() => engine?.close());

describe("the default command", () => {
  let volume;
  let member;
  beforeAll(() => {
    volume = engine.createVolume(images.user, "/var/lib/portal");
    member = engine.run(images.user, { mounts: { "/var/lib/portal": volume } });
  });

  test("the default command serves as uid 65532, and writes only its data", async () => {
    await member.healthy();
    assert.match(readFileSync(`/proc/${await member.pid()}/status`, "utf8"), /^Uid:\t65532\t/m);
    assert.equal(await member.exec("etcdctl", "put", "a", "1"), "OK\n");
    assert.deepEqual(readdirSync(volume), ["default.etcd"]);
    assert.doesNotMatch(member.log, /native addon/);
  });

  test("the health check does not mistake another container's member for its own", async () => {
    const watcher = engine.run(images.user, {
      command: ["/usr/local/bin/portal", "watch", "a", "--rev=1"],
    });
    await watcher.until(() => assert.match(watcher.log, /PUT/));
    await assert.rejects(watcher.checkHealth(), { code: 1, stderr: /no member or Transfer/ });
    await watcher.stop();
  });

  test("a command without a signal handler stops on SIGTERM as process 1", async () => {
    // The request waits for as long as the member is suspended.
    const command = ["etcdctl", "get", "a", "--debug", "--dial-timeout=5m", "--command-timeout=5m"];
    await member.signal("STOP");
    try {
      const client = engine.run(images.user, { command });
      await client.until(() => assert.match(client.log, /connecting/));
      assert.equal(await client.stop(), 143);
    } finally {
      await member.signal("CONT");
    }
  });

  test("a second container cannot open the same volume", async () => {
    const second = engine.run(images.user, {
      name: "member",
      mounts: { "/var/lib/portal": volume },
    });
    assert.equal(await second.exited, 1);
    assert.match(second.log, /another process is using it/);
  });

  test("the member stops on SIGTERM", async () => assert.equal(await member.stop(), 0));
});

describe("a member with a memory limit", () => {
  const options = {
    name: "member",
    user: "1000730000:0",
    memoryMiB: 256,
    command: ["/usr/local/bin/etcd", "--listen-client-urls", "http://0.0.0.0:2379"],
    env: { ETCD_ADVERTISE_CLIENT_URLS: "http://member:2379" },
  };
  let url;
  let member;
  beforeAll(() => {
    options.mounts = { "/var/lib/portal": engine.createVolume(images.user, "/var/lib/portal") };
    url = `http://${engine.addressOf("member")}:2379`;
    member = engine.run(images.user, options);
  });

  test("under 256 MiB and a uid without a name, the heap fits the limit", async () => {
    await member.healthy();
    const metrics = await engine.get(`${url}/metrics`);
    const [, limit] = /^go_gc_gomemlimit_bytes (.*)$/m.exec(metrics);
    assert.ok(limit >= 128 * mebibyte && limit <= 160 * mebibyte, `the heap limit is ${limit}`);
    const pid = await member.pid();
    assert.equal(readFileSync(`/proc/${pid}/comm`, "utf8"), "etcd\n");
    const shown = readFileSync(`/proc/${pid}/cmdline`, "utf8").replaceAll("\0", " ");
    assert.equal(shown.trim(), options.command.join(" "));
  });

  test("it stores more than its memory, and keeps that through SIGKILL", async () => {
    await engine.onHost(process.execPath, join(import.meta.dirname, "image-load.mjs"), url, "300");
    assert.equal(await member.stop("KILL"), 137);
    member = engine.run(images.user, options);
    await member.healthy();
    const count = (prefix) => member.exec("portal", "get", "--prefix", prefix, "--count-only");
    assert.deepEqual([await count("large/"), await count("small/")], ["1200\n", "15000\n"]);
  });

  test("another container finds it through DNS", async () => {
    const env = { ETCDCTL_API: "3", ETCDCTL_ENDPOINTS: "http://member:2379" };
    const probe = engine.run(images.user, { command: ["etcdctl", "endpoint", "health"], env });
    assert.equal(await probe.exited, 0, probe.log);
    assert.match(probe.log, /^http:\/\/member:2379 is healthy/);
  });

  test("it stops on SIGTERM", async () => assert.equal(await member.stop(), 0));
});

const pki = "/etc/etcd/pki";
const credentials = {
  ETCDCTL_ENDPOINTS: "https://127.0.0.1:2379",
  ETCDCTL_CACERT: `${pki}/ca.crt`,
  ETCDCTL_CERT: `${pki}/healthcheck-client.crt`,
  ETCDCTL_KEY: `${pki}/healthcheck-client.key`,
};

const tlsCommand = [
  "etcd",
  "--data-dir=/var/lib/etcd",
  "--listen-client-urls=https://127.0.0.1:2379",
  "--advertise-client-urls=https://127.0.0.1:2379",
  "--client-cert-auth=true",
  `--cert-file=${pki}/server.crt`,
  `--key-file=${pki}/server.key`,
  `--trusted-ca-file=${pki}/ca.crt`,
];

describe("in the place of etcd's image", () => {
  const directories = ["pki", "data", "restored", "backups"].map((name) => join(folder, name));
  const [certificates, data, restored, backups] = directories;
  let pod;
  beforeAll(async () => {
    for (const path of directories) mkdirSync(path, { mode: 0o700 });
    await makeCertificates(certificates);
  });
  const startPod = (image, dataDir) =>
    engine.run(image, {
      command: tlsCommand,
      mounts: { [pki]: certificates, "/var/lib/etcd": dataDir },
    });
  const job = async (command, env, mounts) => {
    const all = { [pki]: certificates, "/backups": backups, ...mounts };
    const container = engine.run(images.root, { command: command.split(" "), env, mounts: all });
    assert.equal(await container.exited, 0, container.log);
    return container.log;
  };

  test("the non-root image says that it cannot read root's files", async () => {
    const refused = startPod(images.user, data);
    assert.equal(await refused.exited, 1);
    assert.match(refused.log, /permission denied/i);
  });

  test("the root image serves TLS, and etcdctl works inside it", async () => {
    pod = startPod(images.root, data);
    await pod.healthy();
    const flags = Object.entries(credentials).flatMap(([name, value]) => [
      `--${name.replace("ETCDCTL_", "").toLowerCase()}`,
      value,
    ]);
    assert.match(await pod.exec("etcdctl", ...flags, "member", "list"), /started, default, /);
    assert.equal(await pod.exec(credentials, "etcdctl", "put", "/registry/a", "1"), "OK\n");
    assert.match(await pod.exec("etcd", "--version"), /^etcd Version: 3\./);
    assert.match(await pod.exec("etcdctl", "version"), /^etcdctl version: 3\./);
  });

  test("a client trusts the image's CA certificates", async () => {
    const bundle = "/etc/ssl/certs/ca-certificates.crt";
    assert.match(readFileSync(join(images.user.rootfs, bundle), "utf8"), /BEGIN CERTIFICATE/);
    const env = { ...credentials, ETCDCTL_CACERT: "" };
    await assert.rejects(job("etcdctl endpoint health", env), /certificate/);
    await job("etcdctl endpoint health", env, { [bundle]: join(certificates, "ca.crt") });
  });

  test("a backup job saves a snapshot, and etcdutl inspects and restores it", async () => {
    await job("etcdctl snapshot save /backups/etcd.db", credentials);
    assert.ok(existsSync(join(backups, "etcd.db")));
    const status = await job("etcdutl --write-out=json snapshot status /backups/etcd.db");
    assert.equal(JSON.parse(status).revision, 2);
    const restore = "etcdutl snapshot restore /backups/etcd.db --data-dir /var/lib/etcd";
    await job(restore, {}, { "/var/lib/etcd": restored });
    assert.equal(await pod.stop(), 0);
    pod = startPod(images.root, restored);
    await pod.healthy();
    assert.equal(await pod.exec(credentials, "etcdctl", "get", "/registry/a"), "/registry/a\n1\n");
  });

  test("the health check works with client certificates and users", async () => {
    await pod.exec(credentials, "etcdctl", "user", "add", "root:secret");
    await pod.exec(credentials, "etcdctl", "auth", "enable");
    await assert.rejects(pod.exec(credentials, "etcdctl", "get", "a"), /permission denied/);
    assert.equal(await pod.checkHealth(), "ready\n");
  });
});

async function makeCertificates(cwd) {
  const make = (name, ...words) =>
    output(
      [
        ...["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", `/CN=${name}`],
        ...["-keyout", `${name}.key`, "-out", `${name}.crt`, ...words],
      ],
      { cwd },
    );
  await make("ca");
  const usages = {
    server: "serverAuth,clientAuth",
    "healthcheck-client": "clientAuth",
  };
  for (const [name, usage] of Object.entries(usages)) {
    await make(
      ...[name, "-CA", "ca.crt", "-CAkey", "ca.key", "-addext", "basicConstraints=CA:FALSE"],
      ...["-addext", `extendedKeyUsage=${usage}`],
      ...["-addext", "subjectAltName=IP:127.0.0.1"],
    );
  }
}
