// test/deploy/control-planes.test.mjs checks these formats against etcd 3.5 and 3.6.

import { expect, test } from "vitest";
import { Membership } from "./membership.ts";
import { applyV2Request, encodeV2Store } from "./v2-store.ts";

function request(...texts: [method: string, path: string, value: string]): Buffer {
  const fields = texts.flatMap((text, at) => [(at + 2) * 8 + 2, text.length, ...Buffer.from(text)]);
  return Buffer.from([8, 1, ...fields]);
}

test("the v2 store holds the attributes and the version that etcd 3.5 published", () => {
  const membership = new Membership(undefined);
  const member = { ID: 0xabn, name: "", peerURLs: ["http://a:1"], clientURLs: [], isLearner: true };
  membership.restore({ members: [member], removed: [0xcdn] });
  const cluster = () => JSON.parse(String(encodeV2Store(membership))).Root.Children[0].Children;
  expect(cluster()).not.toHaveProperty("version");

  const attributes = '{"name":"a","clientURLs":["http://a:2"]}';
  applyV2Request(membership, request("PUT", "/0/members/ab/attributes", attributes));
  applyV2Request(membership, request("PUT", "/0/version", "3.5.0"));
  applyV2Request(membership, request("QGET", "/0/version", ""));
  applyV2Request(membership, request("PUT", "/1/0/members/ab/attributes", "a user's key"));

  const { members, removed_members, version } = cluster();
  expect(members.Children.ab.Children).toMatchObject({
    attributes: { Path: "/0/members/ab/attributes", Value: attributes },
    raftAttributes: { Value: '{"peerURLs":["http://a:1"],"isLearner":true}' },
  });
  expect(Object.keys(removed_members.Children)).toEqual(["cd"]);
  expect(version).toEqual({ Path: "/0/version", Value: "3.5.0" });
});
