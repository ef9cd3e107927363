import { expect, test } from "vitest";
import { Portal } from "../../../portal.ts";
import { runCommandLine } from "../../cli.ts";
import { testIo } from "../../testing/test-io.ts";

test("--ttl gives the key a lease that outlives the command", async () => {
  await using portal = await Portal.start({ memory: true });
  const { client, endpoints } = portal;
  for (const [line, stdin, value, ttlMs] of [
    ["put a one --ttl 10m", "", "one", 600_000],
    ["put a --ttl 700", "two", "two", 700_000],
    ["put a --ttl=1h --ignore-value", "", "two", 3_600_000],
    ["txn", "\nput a three --ttl 2h\n\n\n", "three", 7_200_000],
  ] as const) {
    const { io, err } = testIo({ stdin, env: { PORTAL_ENDPOINTS: String(endpoints) } });
    expect(await runCommandLine(line.split(" "), io), err()).toBe(0);
    const entry = await client.get("a");
    expect(entry?.text).toBe(value);
    expect((await client.leases.timeToLive(entry?.lease ?? 0n)).grantedTtlMs).toBe(ttlMs);
  }
});
