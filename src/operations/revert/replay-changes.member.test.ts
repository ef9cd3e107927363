// Tests how a replay ends if its watch stays silent.

import { expect, onTestFinished, test, vi } from "vitest";
import { Client } from "../../client/index.ts";
import { Portal } from "../../portal.ts";
import { deletedKeys } from "./replay-changes.ts";

const scope = { key: "p/", isPrefix: true };

/** The client never asks for progress, which has the effect of a proxy that drops the request. */
async function start() {
  const portal = await Portal.start({ memory: true });
  const client = new Client({ endpoints: portal.endpoints, retry: { attempts: 1 } });
  onTestFinished(() => client.close().then(() => portal.close()));
  const asked = vi.spyOn(client, "requestWatchProgress").mockImplementation(() => {});
  const { revision } = await client.put("other", "x");
  return { portal, client, asked, range: { first: 1, last: revision } };
}

test("stops waiting at its time limit", async () => {
  const { client, range } = await start();
  expect(await deletedKeys(client, scope, { ...range, maxWaitMs: 10 })).toEqual(new Set());
});

test("fails instead of waiting for a store that has stopped", async () => {
  const { portal, client, asked, range } = await start();
  // A member reports its progress before it stops, so the replay must want a later revision.
  const outcome = deletedKeys(client, scope, { ...range, last: range.last + 1 }).catch(
    (error: unknown) => error,
  );
  await vi.waitFor(() => expect(asked).toHaveBeenCalled());
  await portal.close();
  expect(await outcome).toMatchObject({ reason: "unavailable" });
});
