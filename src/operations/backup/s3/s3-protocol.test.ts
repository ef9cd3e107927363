// Checks the settings, and the reactions to errors that the S3 API and the SDK prescribe.

import dns from "node:dns";
import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { patience } from "../../../base/testing/patience.ts";
import { Scratch } from "../scratch.ts";
import { connectS3 } from "./s3-client.ts";
import { S3Storage, type S3StorageOptions } from "./s3-storage.ts";
import { MockS3, refusal, testKeys } from "./testing/mock-s3.ts";

const url = "s3://bucket/a.db";
const [single, multipart] = [10, 150];
let folder: string;
let mock: MockS3;

function open(options: S3StorageOptions = {}): S3Storage {
  const all = { partBytes: 100, backoff: { initialMs: 1, maxMs: 1 }, ...options };
  const storage = new S3Storage(all, { scratch: new Scratch(folder) });
  onTestFinished(() => storage.close());
  return storage;
}

async function save(name: string, text: string): Promise<string> {
  await writeFile(join(folder, name), text);
  return join(folder, name);
}

async function upload(size: number, storage = open()): Promise<boolean> {
  return storage.publish(await save("staged", "x".repeat(size)), url, false);
}

function setVariables(variables: Record<string, string | undefined>): void {
  for (const [name, value] of Object.entries(variables)) vi.stubEnv(name, value);
}

const hinting = (text: string) => ({ hint: expect.stringContaining(text) });
const sent = (header: string) =>
  mock.requests.flatMap(({ operation, headers }) =>
    headers[header] ? `${operation} ${headers[header]}` : [],
  );

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), "s3-protocol-"));
  mock = await MockS3.start(folder);
});

afterEach(async () => {
  vi.restoreAllMocks();
  mock.close();
  await rm(folder, { recursive: true });
});

describe("the address", () => {
  /** Gives the mock a host name, whose first lookups fail with `errors`. */
  function useHostName(...errors: Error[]): void {
    const lookup = (_name: string, _options: unknown, done: (...all: unknown[]) => void) =>
      setImmediate(done, errors.shift(), [{ address: "127.0.0.1", family: 4 }]);
    vi.spyOn(dns, "lookup").mockImplementation(lookup as never);
    vi.stubEnv("AWS_ENDPOINT_URL", mock.url.replace("127.0.0.1", "localhost"));
  }
  const setProfile = (style: string) =>
    save("config", `[default]\ns3 =\n  addressing_style = ${style}`);

  test.each([
    ["virtual", "path", "bucket.localhost"],
    ["", "virtual", "bucket.localhost"],
    ["path", "virtual", "localhost"],
    ["", "auto", "localhost"],
  ])("for the variable %j and the profile's %j is %s", async (variable, profile, host) => {
    useHostName();
    vi.stubEnv("PORTAL_S3_ADDRESSING_STYLE", variable);
    await setProfile(profile);
    await upload(single);
    expect([mock.keys(), sent("host")[1]?.split(":")[0]]).toEqual([["a.db"], `put ${host}`]);
  });

  test("follows the profile without an endpoint too, and an unknown style is ignored", async () => {
    vi.stubEnv("AWS_ENDPOINT_URL", undefined);
    const options = {
      stallTimeoutMs: 1,
      credentialsTimeoutMs: 1,
      clockOffsetMs: 0,
      region: undefined,
    };
    await setProfile("path");
    expect((await connectS3(options)).client.config.forcePathStyle).toBe(true);
    await setProfile("dns");
    expect((await connectS3(options)).client.config.forcePathStyle).toBe(false);
  });

  test("is looked up again after a DNS failure", async () => {
    useHostName(Object.assign(new Error("no such name"), { code: "ENOTFOUND" }));
    expect(await upload(single)).toBe(true);
  });
});

test.each([
  { PORTAL_S3_ADDRESSING_STYLE: "dns" },
  { PORTAL_S3_SSE: "true" },
  { PORTAL_S3_SSE_KMS_KEY_ID: "key", PORTAL_S3_SSE: "AES256" },
  { PORTAL_S3_SSE_KMS_KEY_ID: "two\nlines" },
])("%j is refused before any work", (variables) => {
  setVariables(variables);
  expect(open).toThrow(Object.keys(variables)[0]);
});

test.each([
  ["put", 200],
  ["get", 500],
] as const)("an oversized response to %s with status %d is refused", async (operation, status) => {
  mock.failNext(operation, { status, body: Buffer.alloc(17 * 2 ** 20, " ") });
  await expect(upload(single)).rejects.toThrow("exceeds 16 MiB");
});

describe.each([
  [single, "put", "put"],
  [multipart, "start", "finish"],
] as const)("an upload of %d bytes", (size, first, last) => {
  test.each([
    ["", "", ""],
    ["AES256", "", "AES256"],
    ["", "alias/backup", "aws:kms"],
    ["aws:kms:dsse", "key", "aws:kms:dsse"],
  ])(
    "requests the encryption %j with the key %j only at its start",
    async (method, key, header) => {
      setVariables({ PORTAL_S3_SSE: method, PORTAL_S3_SSE_KMS_KEY_ID: key });
      await upload(size);
      expect(sent("x-amz-server-side-encryption").join()).toBe(header && `${first} ${header}`);
      expect(sent("x-amz-server-side-encryption-aws-kms-key-id").join()).toBe(
        key && `${first} ${key}`,
      );
      // Object Lock requires a checksum on all data.
      expect(sent("content-md5")).toHaveLength(Math.ceil(size / 100));
    },
  );

  test("starts again after a conflict, but not for ever", async () => {
    const conflict = refusal(409, "ConditionalRequestConflict");
    mock.failNext(last, ...Array(7).fill(conflict));
    await expect(upload(size)).rejects.toThrow("ConditionalRequestConflict");
    expect([await upload(size), mock.count(first), mock.uploads.size]).toEqual([true, 8, 0]);
  });

  test("finds its own object after a lost response", async () => {
    mock.failNext(last, "loseResponse");
    expect([await upload(size), mock.keys(), mock.uploads.size]).toEqual([false, ["a.db"], 0]);
  });

  test("is repeated after status 200 with an error and a newline", async () => {
    mock.failNext(last, { status: 200, body: ` ${refusal(200, "InternalError").body}\n` });
    expect([await upload(size), mock.keys()]).toEqual([true, ["a.db"]]);
  });
});

describe("an upload", () => {
  test.each(["  ", '<?xml version="1.0"?>\n '])("is not completed by the body %j", async (body) => {
    mock.failNext("finish", { status: 200, body });
    expect([await upload(multipart), mock.keys()]).toEqual([true, ["a.db"]]);
  });

  test("understands a failed condition with status 200", async () => {
    mock.failNext("finish", ...Array(6).fill(refusal(200, "PreconditionFailed")));
    expect(await upload(multipart)).toBe(false);
  });

  test("sends no part without an upload ID", async () => {
    mock.failNext("start", { status: 200 });
    await expect(upload(multipart)).rejects.toThrow("no upload ID");
    expect(mock.keys()).toEqual([]);
  });

  test("keeps its condition if the server lacks something else", async () => {
    const storage = open();
    mock.failNext("put", ...Array(2).fill(refusal(501, "NotImplemented", "KMS is not configured")));
    await expect(upload(single, storage)).rejects.toMatchObject(hinting("PORTAL_S3_SSE"));
    await upload(single, storage);
    expect(mock.requests.at(-1)?.headers["if-none-match"]).toBe("*");
  });

  test.each([true, false])("removes a killed run's parts if it may list them: %s", async (may) => {
    for (const key of ["a.db", "b.db"]) mock.uploads.set(key, { key, startedMs: 0, parts: [] });
    if (!may) mock.failNext("uploads", refusal(403, "AccessDenied"));
    expect(await upload(multipart)).toBe(true);
    expect([...mock.uploads.keys()]).toEqual(may ? ["b.db"] : ["a.db", "b.db"]);
  });

  test("keeps an archived object", async () => {
    mock.failNext("get", refusal(403, "InvalidObjectState"));
    expect([await upload(single), mock.count("put")]).toEqual([false, 0]);
  });

  test.each([
    [403, "SecondLevelDomainForbidden", "PORTAL_S3_ADDRESSING_STYLE", 1],
    [403, "AccessDenied", "PORTAL_S3_SSE", 1],
    [400, "KMS.NotFoundException", "PORTAL_S3_SSE_KMS_KEY_ID", 1],
    [400, "ExpiredToken", "renew", 2],
    [307, "TemporaryRedirect", "AWS_REGION", 6],
  ])("that gets %d %s names %s after %d requests", async (status, code, hint, count) => {
    mock.failNext("put", ...Array(6).fill(refusal(status, code)));
    await expect(upload(single)).rejects.toMatchObject(hinting(hint));
    expect(mock.count("put")).toBe(count);
  });
});

describe("a request", () => {
  test("to delete succeeds if the object is gone, and explains a refusal", async () => {
    mock.failNext(
      "delete",
      "loseResponse",
      refusal(404, "NoSuchKey"),
      refusal(403, "AccessDenied"),
    );
    await open().remove(url);
    await expect(open().remove(url)).rejects.toMatchObject(hinting("Object Lock"));
  });

  test("for a listing continues after an empty page, and ignores odd keys", async () => {
    const body =
      "<R><IsTruncated>true</IsTruncated><NextContinuationToken>IA==</NextContinuationToken></R>";
    mock.failNext("list", { status: 200, body });
    for (const key of ["a\u0001.db", "a.db"]) mock.add(key, "x");
    expect(await open().list("s3://bucket")).toMatchObject([{ path: url }]);
  });

  test("for a range refuses another range", async () => {
    mock.fault = () => ({
      status: 206,
      body: "x".repeat(100),
      headers: { "content-range": "bytes 100-199/200" },
    });
    await expect(open().fetch(url, async () => join(folder, "copy"))).rejects.toThrow(
      "wrong range",
    );
  });

  test("waits as long as the server asks", async () => {
    mock.failNext("delete", { status: 429, headers: { "retry-after": "0.2" } });
    const startMs = performance.now();
    await open().remove(url);
    expect(performance.now() - startMs).toBeGreaterThan(190);
  });

  test("that is refused loses neither the server's clock nor a connection", async () => {
    const storage = open({ stallTimeoutMs: 200 });
    mock.clockOffsetMs = 3_600_000;
    mock.fault = () => refusal(403, "AccessDenied");
    await expect(storage.remove(url)).rejects.toThrow("AccessDenied");
    await expect.poll(() => mock.connections()).toBe(0);
    mock.fault = () => "drop";
    await expect(storage.remove(url)).rejects.toThrow("connection");
    expect(storage.nowMs() - Date.now()).toBeGreaterThan(3_000_000);
  });
});

describe("a role", () => {
  const arn = "arn:aws:iam::123456789012:role/backup";
  let sts: MockS3;
  beforeEach(async () => {
    sts = await MockS3.listen();
    setVariables({
      AWS_ACCESS_KEY_ID: undefined,
      AWS_SECRET_ACCESS_KEY: undefined,
      AWS_ENDPOINT_URL: sts.url,
      AWS_ENDPOINT_URL_S3: mock.url,
      AWS_WEB_IDENTITY_TOKEN_FILE: await save("token", "first"),
      AWS_ROLE_ARN: arn,
    });
    return () => sts.close();
  });

  test.each(["is about to expire", "is refused"])(
    "that %s is renewed with the rotated token",
    async (when) => {
      const storage = open();
      if (when !== "is refused") sts.roleLifetimeMs = 30_000;
      await storage.remove(url);
      await save("token", "second");
      if (when === "is refused") mock.failNext("part", refusal(400, "ExpiredToken"));
      expect([await upload(multipart, storage), mock.count("start")]).toEqual([true, 1]);
      expect(String(sts.requests.at(-1)?.body)).toContain("WebIdentityToken=second");
    },
  );

  test("stays in use if its renewal fails, and the cause is not printed unredacted", async () => {
    const [storage, warn] = [open(), vi.spyOn(console, "warn")];
    sts.roleLifetimeMs = 30_000;
    await storage.remove(url);
    sts.fault = () => refusal(400, "Unusual", "hunter2");
    await storage.remove(url);
    expect(warn).not.toHaveBeenCalled();
  });

  test("comes from AWS_ENDPOINT_URL_STS, which a refusal names", async () => {
    sts.fault = () => refusal(405, "MethodNotAllowed");
    await expect(open().remove(url)).rejects.toMatchObject(hinting("AWS_ENDPOINT_URL_STS"));
    vi.stubEnv("AWS_ENDPOINT_URL_STS", mock.url);
    await open().remove(url);
  });

  test("is assumed in the configured region if the bucket is in another", async () => {
    const keys = "[profile keys]\naws_access_key_id = a\naws_secret_access_key = b";
    await save("config", `[default]\nrole_arn = ${arn}\nsource_profile = keys\n${keys}`);
    mock.region = "eu-north-1";
    await open().remove(url);
    expect(sts.requests.at(-1)?.headers.authorization).toContain("/us-east-1/sts/");
  });

  test("does not delay closing while STS hangs", async () => {
    const storage = open();
    sts.fault = () => "stall";
    const failure = upload(single, storage).catch((error) => error.name);
    await expect.poll(() => sts.requests.length).toBe(1);
    await storage.close();
    expect(await failure).toBe("AbortError");
  });

  test("of a container times out, and is then requested with the rotated token", async () => {
    setVariables({
      AWS_ROLE_ARN: undefined,
      AWS_CONTAINER_CREDENTIALS_FULL_URI: sts.url,
      AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE: join(folder, "token"),
    });
    const storage = open({ stallTimeoutMs: 100 });
    sts.fault = () => "stallBody";
    await expect(storage.remove(url)).rejects.toThrow("did not answer in 0.3 s");
    await save("token", "second");
    const keys = { AccessKeyId: testKeys.id, SecretAccessKey: "secret", Token: "token" };
    const body = JSON.stringify({ ...keys, Expiration: new Date(Date.now() + 3_600_000) });
    sts.fault = () => ({ status: 200, body });
    await vi.waitFor(() => storage.remove(url), patience);
    expect(sts.requests.at(-1)?.headers.authorization).toBe("second");
  });
});
