import { expect, test } from "vitest";
import { Status, StatusError } from "../../base/status.ts";
import { Client } from "../../client/client.ts";
import type { Failover } from "../../client/connection/failover.ts";
import { fakeTransport } from "../../client/testing/fake-transport.ts";
import { EtcdErrors } from "../../wire/errors.ts";
import { PutResponse } from "../../wire/generated/rpc.ts";
import { commitChanges } from "./commit-changes.ts";

test.each([
  ["is not repeated while that member may still execute it", "connection lost", 1],
  ["is repeated once that member has answered it", EtcdErrors.leaderChanged.message, 2],
])("a change sent to a member that the client leaves %s", async (_, failure, expectedAttempts) => {
  let attempts = 0;
  const put = async () => {
    if (++attempts === 1) throw new StatusError(Status.UNAVAILABLE, failure);
    return PutResponse.fromPartial({ header: {} });
  };
  const resends: boolean[] = [];
  const track: Failover["track"] = (work, { shouldResend }) => {
    resends.push(shouldResend());
    return work();
  };
  const transport = { ...fakeTransport({ kv: { put } }), failover: { track } as Failover };
  await using client = new Client({}, { transport });
  const key = Buffer.from("key");
  await Promise.allSettled([commitChanges(client, [{ kind: "put", key, value: key, lease: 0n }])]);
  expect(attempts).toBe(expectedAttempts);
  expect(resends).not.toContain(true);
});
