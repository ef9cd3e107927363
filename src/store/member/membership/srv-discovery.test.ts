import { expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { noPeerClient } from "../../peer/no-peers.ts";
import { type BootstrapOptions, bootstrapMember, type NamedMember } from "./bootstrap.ts";
import { membersFromSrv } from "./srv-discovery.ts";

const zone: Record<string, string[]> = {
  a: ["fd00::1", "10.0.0.1"],
  b: ["10.0.0.2"],
  c: ["10.0.0.3"],
};

async function addressesOf(name: string): Promise<string[]> {
  if (/^[\d.]+$/.test(name)) return [name];
  return zone[name.replace(/\.$/, "")] ?? Promise.reject(new Error(`no such host ${name}`));
}

/** Discovers the members from records that are written as URLs. */
function discover(own: NamedMember, urls: string[]) {
  const records = urls
    .map((url) => new URL(url))
    .map(({ hostname: host, port, protocol }) => {
      return { host, port: Number(port), secure: protocol === "https:", priority: 0, weight: 0 };
    });
  return membersFromSrv(own, {
    lookUpRecords: async () => records,
    addressesOf,
    log: silentLogger,
  });
}

const three = ["http://a:1", "http://b:1", "http://c:1"];

function bootstrap(options: Partial<BootstrapOptions>, peerClient = noPeerClient) {
  const flags = { name: "one", peerUrls: ["http://a:1"], initialCluster: [], clusterToken: "t" };
  const limits = { maxLearners: 1, requestTimeoutMs: 1000, version: "3.7.3" };
  return bootstrapMember(
    { ...flags, ...limits, clusterState: "new", ...options },
    {
      peerClient,
      lookUpHost: async (name) => (await addressesOf(name)).at(-1) as string,
      listMembers: (own) => discover(own, three),
    },
  );
}

test("a member finds its record by address and port, and numbers the others", async () => {
  const own = { name: "one", peerUrls: ["http://10.0.0.1:1"] };
  expect(await discover(own, ["http://a:1", "http://a:2", "http://gone:1", "http://b:1"])).toEqual([
    { name: "one", peerUrls: ["http://a:1"] },
    { name: "0", peerUrls: ["http://a:2"] },
    { name: "1", peerUrls: ["http://b:1"] },
  ]);
  const numbered = await discover({ name: "0", peerUrls: ["http://b:1"] }, three);
  expect(numbered.map(({ name }) => name)).toEqual(["1", "0", "2"]);
});

test("members that are listed with and without TLS get both URLs", async () => {
  const own = { name: "one", peerUrls: ["http://a:1", "https://a:2"] };
  expect(await discover(own, ["https://a:2", "https://b:2", "http://a:1", "http://b:1"])).toEqual([
    own,
    { name: "0", peerUrls: ["http://b:1", "https://b:2"] },
  ]);
});

test.each([
  ["https://a:1", 'cannot find local etcd member "one" in SRV records'],
  ["http://a:9", 'cannot find local etcd member "one" in SRV records'],
  ["http://gone:1", "no such host gone"],
])("a member that advertises %s is not listed", async (url, cause) => {
  await expect(discover({ name: "one", peerUrls: [url] }, three)).rejects.toThrow(
    `error setting up initial cluster: ${cause}`,
  );
});

test("all founders compute the same cluster, and a member can join it", async () => {
  const one = await bootstrap({});
  const two = await bootstrap({ name: "two", peerUrls: ["http://10.0.0.2:1"] });
  expect([two.clusterId, two.founders.length]).toEqual([one.clusterId, 3]);
  expect(two.memberId).not.toBe(one.memberId);
  const members = three.map((url, i) => {
    return { ID: BigInt(i + 7), name: "", peerURLs: [url], clientURLs: [], isLearner: false };
  });
  const joined = await bootstrap(
    { name: "three", peerUrls: ["http://c:1"], clusterState: "existing" },
    {
      ...noPeerClient,
      members: async () => ({ clusterId: 5n, members }),
      versions: async () => ({ server: "3.7.3", cluster: "3.7.0" }),
    },
  );
  expect(joined).toMatchObject({ memberId: 9n, clusterId: 5n, founders: [] });
});
