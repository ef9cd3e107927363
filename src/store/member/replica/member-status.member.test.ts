import { randomBytes } from "node:crypto";
import { expect, onTestFinished, test } from "vitest";
import { Client } from "../../../client/index.ts";
import { Portal } from "../../../portal.ts";

test("the reported size includes writes that are not flushed yet", async () => {
  const portal = await Portal.start({ memory: true });
  const client = new Client({ endpoints: portal.endpoints });
  onTestFinished(async () => {
    await client.close();
    await portal.close();
  });
  await client.put("a", randomBytes(100_000));
  const { dbSizeBytes, dbSizeInUseBytes } = await client.maintenance.status();
  expect(dbSizeInUseBytes).toBeGreaterThan(100_000);
  expect(dbSizeBytes).toBeGreaterThanOrEqual(dbSizeInUseBytes);
});
