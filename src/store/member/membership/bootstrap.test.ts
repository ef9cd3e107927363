import { expect, test } from "vitest";
import type { Member } from "../../../wire/generated/rpc.ts";
import { noPeerClient } from "../../peer/no-peers.ts";
import type { PeerClient, RemoteCluster, RemoteVersions } from "../../peer/peer-client.ts";
import { type BootstrapOptions, bootstrapMember } from "./bootstrap.ts";
import { sameUrls } from "./same-urls.ts";

const three = [
  { name: "m1", peerUrls: ["http://10.0.0.1:2380"] },
  { name: "m2", peerUrls: ["http://10.0.0.2:2380"] },
  { name: "m3", peerUrls: ["http://10.0.0.3:2380"] },
];

function begin(
  options: Partial<BootstrapOptions> = {},
  client: Partial<PeerClient> = {},
  names: Record<string, string | Promise<string>> = {},
) {
  return bootstrapMember(
    {
      name: "m1",
      peerUrls: ["http://10.0.0.1:2380"],
      initialCluster: three,
      clusterState: "new",
      clusterToken: "etcd-cluster",
      maxLearners: 1,
      requestTimeoutMs: 1000,
      version: "3.7.3",
      ...options,
    },
    {
      peerClient: { ...noPeerClient, ...client },
      lookUpHost: async (name) => {
        const address = names[name];
        if (address === undefined) throw new Error("no such host");
        return address;
      },
    },
  );
}

function member(id: bigint, url: string, more: Partial<Member> = {}): Member {
  return { ID: id, name: "", peerURLs: [url], clientURLs: [], isLearner: false, ...more };
}

function remote(members: readonly Member[], versions: RemoteVersions): Partial<PeerClient> {
  const cluster: RemoteCluster = { clusterId: 0xabcn, members };
  return {
    members: async () => cluster,
    versions: async () => versions,
    downgradeEnabled: async () => false,
  };
}

test("a single member gets the same ids as in etcd", async () => {
  const lone = { name: "default", peerUrls: ["http://localhost:2380"] };
  const bootstrap = await begin({ ...lone, initialCluster: [lone] });
  expect(bootstrap.memberId).toBe(10276657743932975437n);
  expect(bootstrap.clusterId).toBe(14841639068965178418n);
  expect(String(bootstrap.founders[0]?.context)).toBe(
    '{"id":10276657743932975437,"peerURLs":["http://localhost:2380"],"name":"default"}',
  );
});

test("every initial member computes the same member list, sorted by id", async () => {
  const [one, two] = await Promise.all([
    begin(),
    begin({
      name: "m2",
      peerUrls: ["http://10.0.0.2:2380"],
      initialCluster: [...three].reverse(),
    }),
  ]);
  expect(one?.founders).toEqual(two?.founders);
  expect(one?.clusterId).toBe(two?.clusterId);
  expect(one?.memberId).not.toBe(two?.memberId);
  const ids = one?.founders.map((founder) => founder.id) ?? [];
  expect(ids).toEqual([...ids].sort((a, b) => (a < b ? -1 : 1)));
});

test("rejects inconsistent flags with etcd's messages", async () => {
  await expect(begin({ name: "m9" })).rejects.toThrow(
    `couldn't find local name "m9" in the initial cluster configuration`,
  );
  await expect(begin({ peerUrls: ["http://10.0.0.9:2380"] })).rejects.toThrow(
    '--initial-cluster has m1=http://10.0.0.1:2380 but missing from --initial-advertise-peer-urls=http://10.0.0.9:2380 (resolved urls: "http://10.0.0.9:2380" != "http://10.0.0.1:2380")',
  );
  await expect(begin({ peerUrls: ["http://10.0.0.1:2380", "http://b:1"] })).rejects.toThrow(
    "--initial-advertise-peer-urls has http://b:1 but missing from --initial-cluster=m1=http://10.0.0.1:2380,m1=http://b:1",
  );
  const twice = [...three, { name: "m4", peerUrls: ["http://10.0.0.3:2380"] }];
  await expect(begin({ initialCluster: twice })).rejects.toThrow("has duplicate url");
});

test("treats URLs as equal if they resolve to the same address", async () => {
  const lookUp = async (name: string) => {
    if (name === "host") return "10.0.0.1";
    if (name === "six") return "fd00::1";
    throw new Error("unknown");
  };
  const equal = (a: string, b: string) => sameUrls([a], [b], lookUp);
  expect(await equal("http://HOST:1", "http://host:1")).toBe(true);
  expect(await equal("http://host:1", "http://10.0.0.1:1")).toBe(true);
  expect(await equal("http://six:1", "http://[fd00::1]:1")).toBe(true);
  expect(await equal("http://six:1", "http://[FD00:0:0::01]:1")).toBe(true);
  expect(await equal("http://[::ffff:10.0.0.1]:1", "http://10.0.0.1:1")).toBe(true);
  expect(await equal("unix://A:1", "unix://a:1")).toBe(false);
  expect(await equal("http://host:1", "http://host:2")).toBe(false);
  expect(await equal("http://host:1", "https://host:1")).toBe(false);
  expect(await equal("http://nobody:1", "http://10.0.0.1:1")).toBe(false);
  expect(await sameUrls(["http://a:1"], [], lookUp)).toBe(false);
});

test("a member that lost its data cannot bootstrap its cluster again", async () => {
  const { memberId } = await begin();
  const known = member(memberId, "http://10.0.0.1:2380", { clientURLs: ["http://c:1"] });
  const versions = { server: "3.7.3", cluster: "3.7.0" };
  await expect(begin({}, remote([known], versions))).rejects.toThrow(
    `member ${memberId.toString(16)} has already been bootstrapped`,
  );
  const unpublished = { ...known, clientURLs: [] };
  expect((await begin({}, remote([unpublished], versions))).founders).toHaveLength(3);
});

const joining = {
  clusterState: "existing",
  name: "m3",
  peerUrls: three[2]?.peerUrls ?? [],
} as const;
const running = [
  member(11n, "http://10.0.0.1:2380"),
  member(22n, "http://10.0.0.2:2380"),
  member(33n, "http://ten-three:2380"),
];
const names = { "ten-three": "10.0.0.3" };

test("a joining member gets its id and the cluster id from the running members", async () => {
  const client = remote(running, { server: "3.7.3", cluster: "3.7.0" });
  const bootstrap = await begin(joining, client, names);
  expect(bootstrap).toMatchObject({ memberId: 33n, clusterId: 0xabcn, founders: [] });
  expect(bootstrap.members).toEqual(running);
});

test("a member refuses to join etcd 3.4, but not members that have been upgraded from it", async () => {
  const join = (server: string) =>
    begin(joining, remote(running, { server, cluster: "3.4.0" }), names);
  await expect(join("3.4.23")).rejects.toThrow(/runs etcd 3.4.23.*upgrade every member/);
  await expect(join("3.5.9")).resolves.toMatchObject({ memberId: 33n });
});

test("a member joins even if the DNS lookup for a dead member hangs", async () => {
  const members = [member(11n, "http://dead:2380"), ...running.slice(1)];
  const initialCluster = [{ name: "m1", peerUrls: ["http://dead:2380"] }, ...three.slice(1)];
  const client = remote(members, { server: "3.7.3", cluster: "3.7.0" });
  const silent = { ...names, dead: new Promise<string>(() => {}) };
  expect((await begin({ ...joining, initialCluster }, client, silent)).memberId).toBe(33n);
});

test("reports why a member cannot join", async () => {
  const join = (members: readonly Member[], cluster = "3.7.0") =>
    begin(joining, remote(members, { server: "3.7.3", cluster }), names);
  await expect(begin(joining)).rejects.toThrow(
    "cannot fetch cluster info from peer urls: could not retrieve cluster information from the given URLs",
  );
  await expect(join([])).rejects.toThrow("failed to get raft cluster member(s)");
  await expect(join(running.slice(1))).rejects.toThrow("member count is unequal");
  const other = [...running.slice(0, 2), member(44n, "http://10.0.0.4:2380")];
  await expect(join(other)).rejects.toThrow(
    "PeerURLs: no match found for existing member (2c, [http://10.0.0.4:2380])",
  );
  const incompatible = "incompatible with current running cluster";
  await expect(join(running, "3.8.0")).rejects.toThrow(incompatible);
  await expect(join(running, "not_decided")).rejects.toThrow(incompatible);
  const learners = running.map((one) => ({ ...one, isLearner: true }));
  await expect(join(learners)).rejects.toThrow("too many learner members in cluster");
});

test("a joining member asks the next peer if the first one knows no members yet", async () => {
  const initialCluster = ["a", "b", "c"].map((name) => ({ name, peerUrls: [`http://${name}:1`] }));
  const members = initialCluster.map(({ peerUrls }, at) => ({
    ID: BigInt(at + 1),
    peerURLs: peerUrls,
  }));
  const peerClient = {
    members: async (url: string) => ({
      clusterId: 9n,
      members: url === "http://a:1" ? [] : members,
    }),
    versions: async () => ({ cluster: "3.7.0" }),
    downgradeEnabled: async () => false,
  };
  const flags = {
    ...initialCluster[2],
    initialCluster,
    clusterState: "existing",
    clusterToken: "",
    version: "3.7.3",
  };
  const joined = await bootstrapMember(flags as never, { peerClient } as never);
  expect(joined).toMatchObject({ memberId: 3n, clusterId: 9n });
});

test("a joining member waits for the member list as long as for any request", async () => {
  const timeouts: number[] = [];
  const members = (_: string, timeoutMs: number) => Promise.reject(timeouts.push(timeoutMs));
  const joining = begin({ clusterState: "existing", requestTimeoutMs: 25_000 }, { members });
  await expect(joining).rejects.toThrow("cannot fetch cluster info");
  expect(timeouts).toEqual([25_000, 25_000]);
});
