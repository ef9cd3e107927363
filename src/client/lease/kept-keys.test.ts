import { expect, test } from "vitest";
import { Status, StatusError } from "../../base/status.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { Client } from "../client.ts";
import { fakeTransport } from "../testing/fake-transport.ts";
import { KeptKeys } from "./kept-keys.ts";

test("close does not wait indefinitely for a write to an unreachable store", async () => {
  const clock = new ManualClock();
  const refused = new StatusError(Status.UNAVAILABLE, "refused", { notExecuted: true });
  const transport = fakeTransport({ lease: { leaseGrant: () => Promise.reject(refused) } });
  await using client = new Client({ timeoutMs: Number.POSITIVE_INFINITY }, { transport, clock });
  const keys = new KeptKeys(client, { clock });
  const write = keys.put("key", "value");
  await clock.pass(1_000);
  const closing = keys.close();
  await clock.pass(5_000);
  await closing;
  await expect(write).rejects.toMatchObject({ code: Status.CANCELLED });
});
