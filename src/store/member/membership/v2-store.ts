// The parts of etcd's v2 store that a cluster with members of etcd 3.5 or 3.6 needs. Both versions
// panic on a Raft snapshot without that store, and 3.5 keeps its membership there.

import { FieldReader, WireType } from "../../../base/encoding/varint.ts";
import { Member } from "../../../wire/generated/rpc.ts";
import type { Membership } from "./membership.ts";

type Tree = string | { readonly [name: string]: Tree };

/** Returns the data of a Raft snapshot: a v2 store that holds only the membership. */
export function encodeV2Store(membership: Membership): Uint8Array {
  const members: Record<string, Tree> = {};
  for (const { ID, name, clientURLs, peerURLs, isLearner } of membership.list()) {
    members[ID.toString(16)] = {
      attributes: JSON.stringify({ name, clientURLs }),
      raftAttributes: JSON.stringify({ peerURLs, isLearner }),
    };
  }
  const removed = Object.fromEntries(membership.removed().map((id) => [id.toString(16), ""]));
  const version = membership.clusterVersion;
  const cluster = { members, removed_members: removed, ...(version && { version }) };
  return Buffer.from(JSON.stringify({ Root: nodeOf("", { 0: cluster, 1: {} }) }));
}

interface V2Node {
  readonly Value?: string;
  readonly Children?: Readonly<Record<string, V2Node>> | null;
}

/** Returns the members in a v2 store, and the ids of the removed ones. Throws if it is malformed. */
export function decodeV2Store(data: Uint8Array): { members: Member[]; removed: bigint[] } {
  const root: V2Node = JSON.parse(Buffer.from(data).toString()).Root;
  const nodesIn = (name: string) => root.Children?.[0]?.Children?.[name]?.Children ?? {};
  const members = Object.entries(nodesIn("members")).map(([id, { Children }]) => {
    const fields = Object.values(Children ?? {}).map(({ Value = "" }) => JSON.parse(Value));
    return Member.fromPartial(Object.assign({ ID: BigInt(`0x${id}`) }, ...fields));
  });
  const removed = Object.keys(nodesIn("removed_members")).map((id) => BigInt(`0x${id}`));
  return { members, removed };
}

function nodeOf(path: string, tree: Tree): object {
  if (typeof tree === "string") return { Path: path, Value: tree };
  const nodes = Object.entries(tree).map(([name, sub]) => [name, nodeOf(`${path}/${name}`, sub)]);
  return { Path: path || "/", Children: Object.fromEntries(nodes) };
}

/** Applies a v2 request that sets a member's attributes or the cluster version. Ignores others. */
export function applyV2Request(membership: Membership, data: Buffer): void {
  const fields: string[] = [];
  for (const reader = new FieldReader(data); reader.next(); ) {
    if (reader.wireType === WireType.bytes)
      fields[reader.field] = data.toString("utf8", reader.valueStart, reader.valueEnd);
  }
  const { 2: method, 3: path = "", 4: value = "" } = fields;
  if (method !== "PUT") return;
  if (path === "/0/version") membership.setClusterVersion(value);
  const id = /^\/0\/members\/([0-9a-f]+)\/attributes$/.exec(path)?.[1];
  if (id === undefined) return;
  const { name, clientURLs } = JSON.parse(value) as { name?: string; clientURLs?: string[] };
  membership.setAttributes(BigInt(`0x${id}`), name ?? "", clientURLs ?? []);
}
