// The steps of s3.test.mjs. They run in its namespaces, with its directory as the working directory.
// The commands are the bundled ones, and reach SeaweedFS through a TLS proxy that can hold an upload.
import assert from "node:assert/strict";
import { execFile, execFileSync, spawn } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { request as httpRequest } from "node:http";
import { createServer } from "node:https";
import { join } from "node:path";
import * as sdk from "@aws-sdk/client-s3";
import { root } from "../../../tools/support.mjs";
import { startPortal } from "../../support/servers.mjs";
import { retry, until } from "../../support/until.mjs";

const folder = process.cwd();
const credentials = { accessKeyId: "PORTALTESTKEY", secretAccessKey: "a/secret+for/tests" };
const Bucket = "backups";
const prefix = "prod/eu 1+ü&=%41";
const url = `s3://${Bucket}/${prefix}`;
const volume = join(folder, "volume");
const env = {
  PATH: process.env.PATH,
  HOME: folder,
  AWS_ENDPOINT_URL: "https://127.0.0.1:8443",
  AWS_CA_BUNDLE: join(folder, "cert.pem"),
  AWS_EC2_METADATA_DISABLED: "true",
  AWS_ACCESS_KEY_ID: credentials.accessKeyId,
  AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
};
/** If set, the proxy calls this instead of forwarding an upload's second part. */
let onSecondPart;
let member;
let client;
let s3;

export const steps = {
  async "the server starts"() {
    execFileSync("ip", ["link", "set", "lo", "up"]);
    mkdirSync(volume);
    startSeaweedFs();
    await startProxy();
    s3 = new sdk.S3Client({
      credentials,
      region: "us-east-1",
      endpoint: "http://127.0.0.1:8333",
      forcePathStyle: true,
      requestChecksumCalculation: "WHEN_REQUIRED",
    });
    member = await startPortal({ dataDir: join(folder, "data") });
    client = await connect(member);
    for (let i = 0; i < 18; i++) await client.put(`large/${i}`, randomBytes(1_000_000));
    await retry(() => s3.send(new sdk.CreateBucketCommand({ Bucket })));
    await retry(() => put(`${prefix}/notes.db`));
    await put(`${prefix}-2/full-000000000001.db`);
  },

  async "a wrong secret and an unknown CA are reported without credentials"() {
    const wrong = await portal(["backup", url], { AWS_SECRET_ACCESS_KEY: "wrong-secret" }).done;
    assert.match(wrong.output, /SignatureDoesNotMatch.*\nHint: check the access key/);
    assert.doesNotMatch(wrong.output, /wrong-secret|PORTALTESTKEY/);
    const untrusted = await portal(["backup", url], { AWS_CA_BUNDLE: "" }).done;
    assert.match(untrusted.output, /self.signed.*\nHint: .*AWS_CA_BUNDLE/);
  },

  async "an upload that is cut off leaves no backup, and SIGTERM also leaves no parts"() {
    for (const signal of ["SIGTERM", "SIGKILL"]) {
      const { child, done } = portal(["backup", url, "--temp-dir", volume]);
      onSecondPart = () => child.kill(signal);
      assert.equal((await done).signal, signal);
      const leftovers = signal === "SIGKILL" ? 1 : 0;
      assert.deepEqual([await uploads(), readdirSync(volume).length], [leftovers, leftovers]);
      assert.deepEqual(await names(), ["notes.db"]);
    }
    onSecondPart = undefined;
  },

  async "on a read-only root, a backup is uploaded in parts and clears the leftovers"() {
    assert.match(await inContainer("backup", url), /^Full backup s3:.*revision 19, 18 MB\n$/);
    assert.deepEqual([await uploads(), readdirSync(volume)], [0, []]);
  },

  async "--every takes increments and reports their age"() {
    const { child, done } = portal([
      "backup",
      url,
      "--every=1s",
      "--listen-metrics=127.0.0.1:2382",
    ]);
    for (const value of ["one", "two"]) {
      const { revision } = await client.put("key", value);
      await until(`revision ${revision} is backed up`, async () =>
        (await metrics()).includes(`portal_backup_revision ${revision}\n`),
      );
    }
    assert.match(await metrics(), /^portal_backup_age_seconds [\d.]+$/m);
    child.kill("SIGTERM");
    assert.equal((await done).code, 0);
  },

  async "on a read-only root, the backups verify and restore to the same history"() {
    assert.match(await inContainer("backup", "verify", url), /any revision from 1 to 21\n$/);
    await inContainer("restore", url, "--data-dir", "restored");
    const restored = await startPortal({ dataDir: join(volume, "restored") });
    const copy = await connect(restored);
    const [found, expected] = await Promise.all([copy, client].map((c) => c.maintenance.hashKv()));
    assert.deepEqual([found.hash, found.hashRevision], [expected.hash, 21]);
    await copy.close();
    await restored.stop();
  },

  async "retention finds backups beyond the first page, and deletes only the old chain"() {
    // These names sort before those of the backups, and fill the first page of a listing.
    for (let i = 0; i < 1_000; i += 50) {
      await Promise.all(Array.from({ length: 50 }, (_, j) => put(`${prefix}/a-${i + j}`)));
    }
    const { code, output } = await portal(["backup", url, "--keep=1", "--full-every=1s"]).done;
    assert.equal(code, 0, output);
    assert.match(output, /Deleted 3 expired backups/);
    const left = await names();
    assert.deepEqual(left.slice(1_000), ["full-000000000021.db", "notes.db"]);
    assert.deepEqual(await names(`${prefix}-2`), ["full-000000000001.db"]);
  },

  async "the server encrypts single and multipart uploads on request"() {
    const trust = { AWS_CA_BUNDLE: "", NODE_EXTRA_CA_CERTS: env.AWS_CA_BUNDLE };
    for (const value of ["full", "increment"]) {
      await client.put("key", value);
      const { code, output } = await portal(["backup", `${url}-sse`], {
        ...trust,
        PORTAL_S3_SSE: "AES256",
      }).done;
      assert.equal(code, 0, output);
    }
    for (const name of await names(`${prefix}-sse`)) {
      const head = await s3.send(
        new sdk.HeadObjectCommand({ Bucket, Key: `${prefix}-sse/${name}` }),
      );
      assert.equal(head.ServerSideEncryption, "AES256");
    }
    assert.match(await inContainer("backup", "verify", `${url}-sse`), /from 1 to 23\n$/);
  },

  async "a salvage takes a member's lost tables from the bucket"() {
    const [dataDir, file] = [join(volume, "restored"), join(volume, "salvaged.db")];
    rmSync(join(dataDir, "member/tables"), { recursive: true });
    const words = ["snapshot", "salvage", file, "--data-dir", dataDir, "--backup", url];
    const { code, output } = await portal(words).done;
    assert.match(output, /Snapshot saved at .*, with 19 keys/);
    // The restored member's log does not continue the backup, so the result counts as incomplete.
    assert.equal(code, 8, output);
  },
};

/** The client is imported late, because the titles must be readable without a build. */
async function connect({ endpoint }) {
  const { Client } = await import("portal-kv");
  return new Client({ endpoints: [endpoint] });
}

function startSeaweedFs() {
  const { accessKeyId: accessKey, secretAccessKey: secretKey } = credentials;
  const identity = { name: "test", credentials: [{ accessKey, secretKey }], actions: ["Admin"] };
  writeFileSync(join(folder, "s3.json"), JSON.stringify({ identities: [identity] }));
  mkdirSync(join(folder, "weed"));
  const flags = [
    ...["-ip=127.0.0.1", "-dir=weed", "-master.telemetry=false", "-master.volumeSizeLimitMB=256"],
    ...["-volume.max=50", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock"],
    ...["-s3", "-s3.config=s3.json", "-s3.localSocket=s3.sock", "-s3.port.iceberg=0"],
  ];
  const options = { cwd: folder, env: { HOME: folder, TMPDIR: folder }, stdio: "ignore" };
  spawn(process.env.WEED, ["-logtostderr", "server", ...flags], options);
}

async function startProxy() {
  const key = join(folder, "key.pem");
  const words =
    "req -x509 -newkey rsa:2048 -nodes -subj /CN=s3 -addext subjectAltName=IP:127.0.0.1";
  execFileSync("openssl", [...words.split(" "), "-keyout", key, "-out", env.AWS_CA_BUNDLE], {
    stdio: "pipe",
  });
  const tls = { key: readFileSync(key), cert: readFileSync(env.AWS_CA_BUNDLE) };
  const proxy = createServer(tls, (request, response) => {
    const { method, url: path, headers } = request;
    if (onSecondPart && /partNumber=2\b/.test(path)) return onSecondPart();
    const forwarded = httpRequest({ host: "127.0.0.1", port: 8333, method, path, headers });
    forwarded.on("response", (reply) =>
      reply.pipe(response.writeHead(reply.statusCode, reply.headers)),
    );
    forwarded.on("error", () => response.destroy());
    request.on("error", () => forwarded.destroy()).pipe(forwarded);
  });
  await once(proxy.listen(8443, "127.0.0.1"), "listening");
}

function portal(words, variables = {}, wrapper = []) {
  const program = [process.execPath, join(root, "bin/portal.cjs")];
  const [file, ...rest] = [...wrapper, ...program, ...words, `--endpoints=${member.endpoint}`];
  let child;
  const done = new Promise((resolve) => {
    child = execFile(file, rest, { env: { ...env, ...variables } }, (_, stdout, stderr) =>
      resolve({ code: child.exitCode, signal: child.signalCode, output: stdout + stderr }),
    );
  });
  return { child, done };
}

/** Runs a command for which only the working directory is writable, and resolves to its output. */
async function inContainer(...words) {
  const mounts = ["--ro-bind", "/", "/", "--dev", "/dev", "--bind", volume, volume];
  const { code, output } = await portal(words, {}, ["bwrap", ...mounts, "--chdir", volume]).done;
  assert.equal(code, 0, output);
  return output;
}

function put(Key, Body = "not a backup") {
  return s3.send(new sdk.PutObjectCommand({ Bucket, Key, Body }));
}

async function names(under = prefix) {
  const keys = [];
  const pages = sdk.paginateListObjectsV2({ client: s3 }, { Bucket, Prefix: `${under}/` });
  for await (const { Contents = [] } of pages) keys.push(...Contents.map(({ Key }) => Key));
  return keys.map((key) => key.slice(under.length + 1));
}

async function uploads() {
  return (await s3.send(new sdk.ListMultipartUploadsCommand({ Bucket }))).Uploads?.length ?? 0;
}

function metrics() {
  return fetch("http://127.0.0.1:2382/metrics").then(
    (response) => response.text(),
    () => "",
  );
}
