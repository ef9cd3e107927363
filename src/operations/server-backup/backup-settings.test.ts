import { expect, test } from "vitest";
import { TokenScope } from "../../scheduler/tokens/token-scope.ts";
import { destinationKey, destinationOf } from "./backup-settings.ts";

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

test("even a token for all apps cannot read the settings", () => {
  expect(new TokenScope(null).mayRead(destinationKey)).toBe(false);
});
