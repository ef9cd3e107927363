// Tests the waits for distant, slow and frozen donors.

import { expect, test } from "vitest";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { delay } from "../../../io/time/delay.ts";
import { noPeerClient } from "../../peer/no-peers.ts";
import type { PeerClient } from "../../peer/peer-client.ts";
import { Membership } from "../membership/membership.ts";
import { DonorSearch } from "./donor-search.ts";

const { signal } = new AbortController();
const peers = {
  near: { delayMs: 1, index: 10 },
  outdated: { delayMs: 1, index: 9 },
  distant: { delayMs: 3600, index: 10 },
  flushing: { delayMs: 20_000, index: 10 },
  frozen: { delayMs: 1e9, index: 10 },
};

function searchAmong(urls: string[], electionTimeoutMs = 1000) {
  const clock = new ManualClock();
  const peerClient: PeerClient = {
    ...noPeerClient,
    async fetchDatabase(url) {
      const { delayMs, index } = peers[url as keyof typeof peers];
      await delay(clock, delayMs);
      return {
        index,
        raftTerm: 1,
        isLeader: false,
        sizeBytes: 0,
        chunks: (async function* () {})(),
      };
    },
    async members(_, timeoutMs) {
      if (timeoutMs < peers.distant.delayMs) throw new Error("timeout");
      await delay(clock, peers.distant.delayMs);
      const added = { ID: 9n, name: "", peerURLs: [], clientURLs: [], isLearner: false };
      return { clusterId: 1n, members: [added] };
    },
  };
  const search = new DonorSearch(
    { name: "", peerUrls: [], initialCluster: [], electionTimeoutMs, requestTimeoutMs: 7000 },
    { clock, peerClient },
    { memberId: 1n, clusterId: 1n, committed: { index: 10, term: 1 } },
    new Membership(undefined),
  );
  for (const [at, url] of urls.entries()) search.add({ ID: BigInt(at + 2), peerURLs: [url] });
  return { clock, search };
}

test.each([
  { urls: ["near", "outdated"], donor: "near", waitMs: 1 },
  { urls: ["frozen", "near"], donor: "near", waitMs: 2000 },
  { urls: ["frozen", "distant"], donor: "distant", waitMs: 3600 },
  { urls: ["outdated", "distant"], donor: "distant", waitMs: 3600 },
  { urls: ["frozen"], donor: undefined, waitMs: 7000 },
])("a probe waits for slow peers only if it needs them: %o", async ({ urls, donor, waitMs }) => {
  const { clock, search } = searchAmong(urls);
  const result = search.probe(signal).then(([best]) => [best?.offer && best.url, clock.now()]);
  await clock.pass(10_000);
  expect(await result).toEqual([donor, waitMs]);
});

test("uses a member list that arrives after the discovery has ended", async () => {
  const { clock, search } = searchAmong(["distant"]);
  const ended = search.discover().then(() => clock.now());
  await clock.pass(4000);
  expect([await ended, search.has(9n)]).toEqual([2000, true]);
});

test("a longer election timeout gives a donor longer to flush", async () => {
  const { clock, search } = searchAmong(["flushing"], 5000);
  const index = search.download("flushing", {}, signal, async (offer) => offer.index).catch(String);
  await clock.pass(20_000);
  expect(await index).toBe(10);
});
