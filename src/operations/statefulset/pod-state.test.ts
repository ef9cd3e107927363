import { describe, expect, it } from "vitest";
import { type PodState, podStateReply, probePods } from "./pod-state.ts";
import { namesOfPod } from "./testing/test-names.ts";

const names = namesOfPod(0);
const bodyOf = (ordinal: number, state: PodState) =>
  String(podStateReply(names.peerUrlOf(ordinal), state).body);

async function probe(status: number, body: string) {
  const get = async () => ({ status, headers: {}, body: Buffer.from(body) });
  const pods = await probePods([0, 1, 1], names, { get });
  expect([...pods.keys()]).toEqual([1]);
  return pods.get(1);
}

describe("probePods", () => {
  it("preserves 64-bit ids", async () => {
    const memberId = 2n ** 64n - 1n;
    const roster = [{ memberId, peerUrls: ["http://a:1"], isUnclaimed: false }];
    const state: PodState = { kind: "member", clusterId: 2n ** 63n + 1n, memberId, roster };
    expect(await probe(200, bodyOf(1, state))).toEqual(state);
  });

  it.each([
    ["another pod's reply", 200, bodyOf(2, { kind: "empty" }), "belongs to"],
    ["a server without the endpoint", 404, "404 page not found", "status 404"],
    ["a refused certificate", 401, "bad certificate", "bad certificate"],
    ["a reply that is not JSON", 200, "ok", "JSON"],
    ["an unknown state", 200, bodyOf(1, { kind: "empty" }).replace("empty", "new"), "unknown"],
  ])("does not take %s for an empty volume", async (_, status, body, reason) => {
    expect(await probe(status, body)).toEqual({
      kind: "unreachable",
      reason: expect.stringContaining(reason),
    });
  });
});
