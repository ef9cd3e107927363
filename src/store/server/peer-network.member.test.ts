// Tests members that form a cluster over real sockets: in plaintext, with mutual TLS and with
// self-signed certificates.

import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { freePorts } from "../../../test/support/free-ports.mjs";
import { ignoreStalls } from "../../../test/support/ignore-stalls.ts";
import { silentLogger } from "../../base/log/logger.ts";
import { Client } from "../../client/client.ts";
import type { FlagName } from "../config/flags/flag-table.ts";
import { buildServerConfig } from "../config/server-config.ts";
import { makeCertificate } from "../peer/testing/certificates.ts";
import { MemberRemovedError } from "./member-removed-error.ts";
import { type RunningServer, startServer } from "./start-server.ts";

ignoreStalls();

let folder: string;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "portal-peers-"));
});

afterAll(() => rm(folder, { recursive: true, force: true }));

interface Node {
  readonly name: string;
  readonly peerUrl: string;
}

function start(
  node: Node,
  nodes: readonly Node[],
  state: "new" | "existing",
  flags: Partial<Record<FlagName, string>> = {},
  signal?: AbortSignal,
): Promise<RunningServer> {
  const texts = new Map(
    Object.entries({
      name: node.name,
      "data-dir": join(folder, new URL(node.peerUrl).port),
      "listen-client-urls": "http://127.0.0.1:0",
      "listen-peer-urls": node.peerUrl,
      "initial-advertise-peer-urls": node.peerUrl,
      "initial-cluster": nodes.map((one) => `${one.name}=${one.peerUrl}`).join(","),
      "initial-cluster-state": state,
      "heartbeat-interval": "20",
      "election-timeout": "200",
      // A sync on a busy disk can outlast this election timeout.
      "unsafe-no-fsync": "true",
      // The strict check counts a member as active only after it has been connected for 5 s.
      "strict-reconfig-check": "false",
      ...flags,
    }) as [FlagName, string][],
  );
  const { config } = buildServerConfig("portal", texts);
  return startServer(config, silentLogger, signal ? { signal } : {});
}

async function nodesOf(count: number, scheme: "http" | "https"): Promise<Node[]> {
  const ports = await freePorts(count);
  return ports.map((port, i) => ({ name: `m${i}`, peerUrl: `${scheme}://127.0.0.1:${port}` }));
}

test("three members bootstrap a cluster, and a fourth joins and is removed", async () => {
  const nodes = await nodesOf(4, "http");
  const founders = nodes.slice(0, 3);
  const servers = await Promise.all(founders.map((node) => start(node, founders, "new")));
  try {
    const client = new Client({ endpoints: servers.flatMap((server) => server.clientUrls) });
    await client.put("a", "1");
    const { members } = await client.cluster.memberList();
    expect(members.map((one) => one.name).sort()).toEqual(["m0", "m1", "m2"]);
    const peerUrl = nodes[3]?.peerUrl as string;
    const { member } = await client.cluster.memberAdd([peerUrl], { learner: true });
    const late = await start(nodes[3] as Node, nodes, "existing");
    servers.push(late);
    const own = new Client({ endpoints: late.clientUrls });
    await expect(own.put("b", "2")).rejects.toThrow("rpc not supported for learner");
    expect((await own.get("a", { serializable: true }))?.value.toString()).toBe("1");
    const promoted = await client.cluster.memberPromote(member.id);
    expect(promoted.members.every((one) => !one.isLearner)).toBe(true);
    // As in etcd, the reply does not wait until the learner has applied its own promotion.
    await expect.poll(async () => (await own.maintenance.status()).isLearner).toBe(false);
    await own.put("b", "2");
    const removed = late.failure.catch((error: unknown) => error);
    await client.cluster.memberRemove(member.id);
    expect(await removed).toBeInstanceOf(MemberRemovedError);
    expect((await client.get("b"))?.value.toString()).toBe("2");
    await own.close();
    await client.close();
  } finally {
    await Promise.all(servers.map((server) => server.close()));
  }
});

async function worksWith(flags: Partial<Record<FlagName, string>>): Promise<void> {
  const nodes = await nodesOf(2, "https");
  const servers = await Promise.all(nodes.map((node) => start(node, nodes, "new", flags)));
  try {
    const client = new Client({ endpoints: servers[0]?.clientUrls ?? [] });
    await client.put("a", "1");
    await client.close();
    const other = new Client({ endpoints: servers[1]?.clientUrls ?? [] });
    expect((await other.get("a"))?.value.toString()).toBe("1");
    await other.close();
  } finally {
    await Promise.all(servers.map((server) => server.close()));
  }
}

test("members connect with self-signed certificates", async () => {
  await worksWith({ "peer-auto-tls": "true" });
});

test("members connect with mutual TLS, and reject certificates that are not allowed", async () => {
  const pair = await makeCertificate("a member");
  const [certFile, keyFile] = [join(folder, "cert.pem"), join(folder, "key.pem")];
  await writeFile(certFile, pair.cert);
  await writeFile(keyFile, pair.key);
  const mutual = {
    "peer-cert-file": certFile,
    "peer-key-file": keyFile,
    "peer-trusted-ca-file": certFile,
    "peer-client-cert-auth": "true",
  };
  await worksWith(mutual);
  await worksWith({ ...mutual, "peer-cert-allowed-hostname": "127.0.0.1" });
  await worksWith({ ...mutual, "peer-cert-allowed-cn": "a member" });
  const strange = { ...mutual, "peer-cert-allowed-cn": "somebody else" };
  const nodes = await nodesOf(2, "https");
  const signal = AbortSignal.timeout(1000);
  const starting = nodes.map((node) => start(node, nodes, "new", strange, signal));
  const ends = await Promise.allSettled(starting);
  expect(ends.map((end) => end.status)).toEqual(["rejected", "rejected"]);
});

test("aborting the signal cancels a start that is waiting for a quorum", async () => {
  const nodes = await nodesOf(3, "http");
  const controller = new AbortController();
  const starting = start(nodes[0] as Node, nodes, "new", {}, controller.signal);
  setTimeout(() => controller.abort(new Error("told to")), 300);
  await expect(starting).rejects.toThrow("told to");
});
