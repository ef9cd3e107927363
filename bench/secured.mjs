// Starts members with TLS or with authentication. The returned server's `loadOptions` holds the
// scheme or token that the load generator needs.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "../test/support/etcd-client.mjs";
import { freePorts } from "../test/support/free-ports.mjs";

/**
 * Starts a member that serves gRPC over TLS on one port and /health in plaintext on another. With
 * both on one port, etcd routes gRPC through Go's HTTP server, which is about three times slower
 * and which etcd warns against.
 */
export async function startWithTls(start) {
  const { makeSelfSigned } = await import("../dist/src/store/config/tls/self-signed.js");
  const folder = mkdtempSync(join(tmpdir(), "bench-tls-"));
  const pair = await makeSelfSigned(["127.0.0.1"], 1, new Date());
  const files = { cert: join(folder, "cert.pem"), key: join(folder, "key.pem") };
  writeFileSync(files.cert, pair.certificate);
  writeFileSync(files.key, pair.key);
  const [port, peerPort, grpcPort] = await freePorts(3);
  const endpoint = `127.0.0.1:${grpcPort}`;
  const args = [
    `--listen-client-urls=https://${endpoint}`,
    `--advertise-client-urls=https://${endpoint}`,
    `--listen-client-http-urls=http://127.0.0.1:${port}`,
    `--cert-file=${files.cert}`,
    `--key-file=${files.key}`,
  ];
  const server = await start({ port, peerPort, args });
  const remove = () => rmSync(folder, { recursive: true, force: true });
  return { ...secured(server, { scheme: "https" }, remove), endpoint };
}

/** Starts a member with authentication enabled. The load uses a token of the root user. */
export async function startWithUsers(start) {
  const server = await start({});
  const client = connect(server.endpoint);
  const root = { name: "root", password: "benchmark" };
  await client.call("userAdd", root);
  await client.call("roleAdd", { name: "root" }).catch(() => {});
  await client.call("userGrantRole", { user: "root", role: "root" });
  await client.call("authEnable");
  const { token } = await client.call("authenticate", root);
  client.close();
  return secured(server, { headers: [`token: ${token}`] }, () => {});
}

function secured(server, loadOptions, afterwards) {
  return {
    pid: server.pid,
    endpoint: server.endpoint,
    loadOptions,
    async stop() {
      await server.stop();
      afterwards();
    },
  };
}
