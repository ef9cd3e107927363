import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { OperationError } from "../../base/operation-error.ts";
import { systemClock } from "../../io/time/clock.ts";
import { PlanWorld } from "../../scheduler/planner/testing/plan-world.ts";
import { keys } from "../../scheduler/shared/model/keys.ts";
import { TokenScope } from "../../scheduler/transfer/tokens/token-scope.ts";
import { MemoryHost } from "../setup/testing/memory-host.ts";
import {
  checkDirectory,
  checkJoinedServer,
  destinationKey,
  destinationOf,
  disableBackups,
  loadOrRecall,
  readSettings,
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

test("a directory among the apps' files is refused, and one on their disk gets a warning", () => {
  const agent = join(tmpdir(), "no-such-agent");
  const check = (location: string) => checkDirectory({ location, variables: {} }, agent);
  expect(() => check(join(agent, "kept/shop/b"))).toThrow("among the apps' own files");
  expect(check(`${agent}-typo`)).toContain("is on this server's own disk");
  expect(check("s3://bucket")).toBeUndefined();
});

test("turning backups off keeps them readable, and leaves no record that could become overdue", async () => {
  const world = new PlanWorld(systemClock);
  const store = world.store.client();
  await disableBackups(store);
  expect(await readSettings(store)).toBeUndefined();
  for (const key of ["secrets/.backup/key", keys.backup("one")]) world.put(key, 1);
  world.put(destinationKey, { location: "/a", variables: {} });
  await disableBackups(store);
  expect(await readSettings(store)).toEqual({
    location: "/a",
    variables: {},
    key: "1",
    isOff: true,
  });
  expect(world.json(keys.backup("one"))).toBeUndefined();
  await disableBackups(store, { location: "/source", variables: {} });
  expect(await readSettings(store)).toMatchObject({ location: "/source", isOff: true });
});

test("the last settings take the place of a store that fails", async () => {
  const [host, storeError] = [new MemoryHost(), new Error("no quorum")];
  const fail = () => Promise.reject(storeError);
  await expect(loadOrRecall(host, fail)).rejects.toBe(storeError);
  expect(await loadOrRecall(host, async () => "saved")).toEqual({ settings: "saved" });
  expect(await loadOrRecall(host, fail)).toEqual({ settings: "saved", storeError });
  await loadOrRecall(host, async () => undefined);
  await expect(loadOrRecall(host, fail)).rejects.toBe(storeError);
});

test("even a token for all apps cannot read the settings", () => {
  expect(new TokenScope(null).mayRead(destinationKey)).toBe(false);
});

test("a server that joins without the programs is warned only while backups are on", async () => {
  const world = new PlanWorld(systemClock);
  const store = world.store.client();
  const lacking = () => Promise.reject(new OperationError("restic is missing", "install it"));
  expect(await checkJoinedServer(store, lacking)).toBeUndefined();
  world.put("secrets/.backup/key", "key");
  world.put(destinationKey, { location: "/mnt/backups", variables: {} });
  expect(await checkJoinedServer(store, lacking)).toMatch(/restic is missing.*install it/);
  expect(await checkJoinedServer(store, async () => {})).toBeUndefined();
  await disableBackups(store);
  expect(await checkJoinedServer(store, lacking)).toBeUndefined();
});
