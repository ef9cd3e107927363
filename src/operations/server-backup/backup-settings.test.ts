import { expect, test } from "vitest";
import { systemClock } from "../../io/time/clock.ts";
import { keys } from "../../scheduler/model/keys.ts";
import { PlanWorld } from "../../scheduler/planner/testing/plan-world.ts";
import { TokenScope } from "../../scheduler/tokens/token-scope.ts";
import {
  destinationKey,
  destinationOf,
  disableBackups,
  openRepository,
} from "./backup-settings.ts";

const secret = async (name: string) => name.toLowerCase();

test("an S3 URL becomes restic's address at the endpoint, with its key taken literally", async () => {
  const env = { AWS_ENDPOINT_URL: "http://127.0.0.1:9000/", AWS_REGION: "eu-1" };
  expect((await destinationOf("s3://bucket/a b/%41?#", env, secret)).variables).toEqual({
    RESTIC_REPOSITORY: "s3:http://127.0.0.1:9000/bucket/a%20b/%2541%3F%23",
    AWS_DEFAULT_REGION: "eu-1",
    AWS_ACCESS_KEY_ID: "aws_access_key_id",
    AWS_SECRET_ACCESS_KEY: "aws_secret_access_key",
  });
});

test.each([
  ["bucket/prefix", "", "neither s3://bucket/prefix nor a path"],
  ["sftp:host:/backups", "", "neither s3://bucket/prefix nor a path"],
  ["gs://bucket", "", "cannot be stored at gs://"],
  ["s3://id:secret@bucket", "", "cannot contain credentials"],
  ["s3://bucket", "s3.example.com", "must have the form"],
  ["s3://bucket", "https://s3.example.com/bucket", "must have the form"],
])("%s with the endpoint '%s' is refused", async (location, endpoint, message) => {
  const env = { AWS_ENDPOINT_URL: endpoint };
  await expect(destinationOf(location, env, secret)).rejects.toThrow(message);
});

test("turning backups off keeps the key, and leaves no record that could become overdue", async () => {
  const world = new PlanWorld(systemClock);
  const store = world.store.client();
  for (const key of [destinationKey, "secrets/.backup/key", keys.backup("one")]) world.put(key, {});
  expect(await openRepository(store, "")).toBeDefined();
  await disableBackups(store);
  expect(await openRepository(store, "")).toBeUndefined();
  expect(world.store.read([""]).entries.map(({ key }) => key)).toEqual(["secrets/.backup/key"]);
});

test("even a token for all apps cannot read the settings", () => {
  expect(new TokenScope(null).mayRead(destinationKey)).toBe(false);
});
