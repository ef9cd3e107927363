// Starts a cluster of two real etcd members and one scripted member.
import { execFile, execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { clusterIdOf, memberIdOf } from "../../../dist/src/store/member/membership/identity.js";
import { freePorts } from "../../support/free-ports.mjs";
import { isHealthy, spawnServer } from "../../support/servers.mjs";
import { until } from "../../support/until.mjs";
import { binary } from "../binaries.mjs";
import { ScriptedMember } from "./scripted-member.mjs";

const run = promisify(execFile);
const token = "peer-interop";

/** With the scheme "https", the members require client certificates of each other. */
export async function startCluster(scheme) {
  const folder = mkdtempSync(join(tmpdir(), "portal-peer-interop-"));
  const ports = await freePorts(5);
  const urls = ports.slice(0, 3).map((port) => `${scheme}://127.0.0.1:${port}`);
  const ids = urls.map((url) => memberIdOf([url], token));
  const clusterId = clusterIdOf(ids);
  const names = ["a", "b", "portal"];
  const files = scheme === "https" ? makeCertificates(folder) : undefined;
  const initial = names.map((name, i) => `${name}=${urls[i]}`).join(",");
  const members = [0, 1].map((i) => {
    const client = `127.0.0.1:${ports[3 + i]}`;
    const command = [binary("etcd"), `--name=${names[i]}`, `--data-dir=${join(folder, names[i])}`];
    command.push(
      `--listen-client-urls=http://${client}`,
      `--advertise-client-urls=http://${client}`,
    );
    command.push(`--listen-peer-urls=${urls[i]}`, `--initial-advertise-peer-urls=${urls[i]}`);
    command.push(`--initial-cluster=${initial}`, `--initial-cluster-token=${token}`);
    command.push("--snapshot-count=20", "--snapshot-catchup-entries=10", "--log-level=warn");
    if (files) command.push(...peerFlags(files));
    const start = () => spawnServer({ name: names[i], command, port: ports[3 + i] });
    const server = start();
    return { id: ids[i], url: urls[i], client, port: ports[3 + i], server, start };
  });
  const cluster = {
    folder,
    members,
    scripted: undefined,
    async startScripted({ othersUrl } = {}) {
      cluster.scripted = await ScriptedMember.start({
        id: ids[2],
        clusterId,
        url: urls[2],
        others: members.map(({ id, url }) => ({ id, url: othersUrl ?? url })),
        tls: files?.options,
        verbose: process.env.PORTAL_TEST_LOGS !== undefined,
      });
      return cluster.scripted;
    },
    async stop() {
      await cluster.scripted.stop();
      await Promise.all(members.map(({ server }) => server.kill()));
      rmSync(folder, { recursive: true, force: true });
    },
    healthy: () =>
      until(
        () =>
          `the etcd members are healthy:\n${members.map(({ server }) => server.output).join("\n")}`,
        async () => (await Promise.all(members.map(({ port }) => isHealthy(port)))).every(Boolean),
      ),
    async put(member, key, value) {
      await run(binary("etcdctl"), [`--endpoints=${member.client}`, "put", key, value]);
    },
    async get(member, key) {
      const args = [`--endpoints=${member.client}`, "get", key, "--print-value-only"];
      return (await run(binary("etcdctl"), args)).stdout.trim();
    },
  };
  await cluster.startScripted();
  return cluster;
}

function makeCertificates(folder) {
  const at = (name) => join(folder, name);
  const openssl = (...args) => execFileSync("openssl", args, { stdio: "ignore" });
  const key = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"];
  const ca = ["-keyout", at("ca.key"), "-out", at("ca.crt"), "-subj", "/CN=ca", "-days", "2"];
  openssl("req", "-x509", ...key, ...ca);
  openssl("req", ...key, "-keyout", at("m.key"), "-out", at("m.csr"), "-subj", "/CN=member");
  writeFileSync(at("m.ext"), "subjectAltName=IP:127.0.0.1,DNS:localhost\n");
  const sign = ["-CA", at("ca.crt"), "-CAkey", at("ca.key"), "-CAcreateserial", "-days", "2"];
  openssl(
    "x509",
    "-req",
    "-in",
    at("m.csr"),
    ...sign,
    "-extfile",
    at("m.ext"),
    "-out",
    at("m.crt"),
  );
  const [caBytes, cert, keyBytes] = ["ca.crt", "m.crt", "m.key"].map((name) =>
    readFileSync(at(name), "utf8"),
  );
  const both = { ca: caBytes, cert, key: keyBytes };
  return {
    ca: at("ca.crt"),
    cert: at("m.crt"),
    key: at("m.key"),
    options: {
      dial: both,
      listen: { options: { ...both, requestCert: true, rejectUnauthorized: true } },
    },
  };
}

function peerFlags({ ca, cert, key }) {
  return [
    `--peer-cert-file=${cert}`,
    `--peer-key-file=${key}`,
    `--peer-trusted-ca-file=${ca}`,
    "--peer-client-cert-auth",
  ];
}
