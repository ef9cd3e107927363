import { randomBytes } from "node:crypto";
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import type { OperationError } from "../../../base/operation-error.ts";
import { readAt, withFile } from "../../../io/disk/with-file.ts";
import { readBackup } from "../read-backups.ts";
import { Scratch } from "../scratch.ts";
import { S3Storage, type S3StorageOptions } from "./s3-storage.ts";
import { isS3Url, parseS3Url } from "./s3-url.ts";
import { MockS3, refusal, testKeys } from "./testing/mock-s3.ts";

const name = "full-000000000007.db";
const url = `s3://bucket/p/${name}`;
const contents = randomBytes(10_500);
let folder: string;
let mock: MockS3;
let storage: S3Storage;

function open(options: S3StorageOptions = {}): S3Storage {
  const backoff = { initialMs: 1, maxMs: 1 };
  return new S3Storage({ partBytes: 1_000, backoff, ...options }, { scratch: new Scratch(folder) });
}

async function upload(to = url, bytes: Buffer = contents): Promise<boolean> {
  await writeFile(join(folder, "staged"), bytes);
  return storage.publish(join(folder, "staged"), to, false);
}

async function download(from = url): Promise<Buffer> {
  return readFile(await storage.fetch(from, async () => join(folder, "copy")));
}

async function failureOf(work: Promise<unknown>): Promise<string> {
  const error = await work.then(
    () => expect.unreachable(),
    (caught: OperationError) => caught,
  );
  return `${error.message}\n${error.hint}`;
}

const list = async (at = "s3://bucket/p") => (await storage.list(at)).map(({ path }) => path);

beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), "s3-storage-"));
  mock = await MockS3.start(folder);
  storage = open();
});

afterEach(async () => {
  await storage.close();
  mock.close();
  await rm(folder, { recursive: true, force: true });
});

describe("a URL", () => {
  test("has a literal key without trailing slashes", () => {
    expect(parseS3Url("S3://b.1/a%20b/c?d#e//")).toEqual({ bucket: "b.1", key: "a%20b/c?d#e" });
    expect(parseS3Url("s3://bucket")).toEqual({ bucket: "bucket", key: "" });
    expect(["./s3://x", "C://backups", "s3"].filter(isS3Url)).toEqual([]);
  });

  test.each([
    "s3://key:hunter2@bucket/p",
    "s3://key:hun/hunter2@bucket/p",
    "s3://bucket/p?secretAccessKey=hunter2",
    "s3:/bucket/hunter2",
    "s3:///hunter2",
    "s3://bucket/../hunter2",
    "s3://bucket/a//hunter2",
    "s3://bucket/\nhunter2",
    "https://key:hunter2@host/bucket",
  ])("%j is refused without being quoted", (text) => {
    expect(() => isS3Url(text)).toThrow(/^(?!.*hunter2).*URL/s);
  });
});

describe("a listing", () => {
  test("follows pages, and omits sibling prefixes, nested prefixes and other suffixes", async () => {
    const own = ["a.db", "b.inc", "c.inc", "d.inc", "e.inc"].map((file) => `p/${file}`);
    for (const key of [...own, "p.db", "p-eu/a.db", "p/q/a.db", "p/notes.txt", "p/"]) {
      mock.add(key, "x");
    }
    expect(await list()).toEqual(own.map((key) => `s3://bucket/${key}`));
    expect(await list("s3://bucket")).toEqual(["s3://bucket/p.db"]);
  });

  test.each([" a b+c ", "ü/日本", "%2F&<>'\"", "x?y=1#z", "a\\b*(!)", "007"])(
    "finds an upload under the prefix %j",
    async (prefix) => {
      const path = storage.pathIn(`s3://bucket/${prefix}/`, name);
      await upload(path);
      expect(mock.keys()).toEqual([`${prefix}/${name}`]);
      expect(await list(`s3://bucket/${prefix}`)).toEqual([path]);
    },
  );

  test.each([
    "<html>Welcome</html>",
    "<ListBucketResult><IsTruncated>true</IsTruncated></ListBucketResult>",
    "<R><IsTruncated>true</IsTruncated><NextContinuationToken>1</NextContinuationToken></R>",
  ])("is refused if the server answers %s", async (body) => {
    mock.fault = () => ({ status: 200, body });
    expect(await failureOf(list())).toContain("not a valid S3 listing");
  });
});

describe("an upload", () => {
  test("has at most three parts in flight, and can be read back", async () => {
    const held: (() => void)[] = [];
    const hold = () => new Promise<undefined>((resolve) => held.push(() => resolve(undefined)));
    mock.fault = ({ operation }) => (operation === "part" ? hold() : undefined);
    const uploading = upload();
    await expect.poll(() => held.length).toBe(3);
    await list();
    expect([held.length, mock.keys()]).toEqual([3, []]);
    mock.fault = () => undefined;
    for (const release of held) release();
    expect(await uploading).toBe(true);
    expect(mock.count("part")).toBe(11);
    expect(await download()).toEqual(contents);
  });

  test("survives errors and lost responses at every step", async () => {
    const slow = refusal(503, "SlowDown");
    mock.failNext("start", slow, { status: 502, body: "<html><hr>Bad Gateway</html>" });
    mock.failNext("part", "drop", "loseResponse", refusal(400, "RequestTimeout"), slow);
    mock.failNext("finish", refusal(200, "InternalError"), "loseResponse");
    await upload();
    expect(mock.objects.get(`p/${name}`)?.bytes).toEqual(contents);
    expect(mock.uploads.size).toBe(0);
  });

  test("that fails leaves neither an object nor parts", async () => {
    mock.fault = ({ query }) => (query.get("partNumber") === "5" ? "drop" : undefined);
    expect(await failureOf(upload())).toContain(`cannot write ${url}: the connection to`);
    expect(mock.requests.filter(({ query }) => query.get("partNumber") === "5")).toHaveLength(6);
    expect([mock.keys(), mock.uploads.size]).toEqual([[], 0]);
  });

  test("is aborted when the storage closes", async () => {
    mock.fault = ({ operation }) => (operation === "part" ? "stall" : undefined);
    const failing = failureOf(upload());
    await expect.poll(() => mock.count("part")).toBe(3);
    await storage.close();
    await failing;
    expect([mock.keys(), mock.uploads.size]).toEqual([[], 0]);
  });

  test("starts again if another command aborts it", async () => {
    mock.fault = () => void (mock.count("part") === 4 && mock.uploads.clear());
    expect(await upload()).toBe(true);
    expect(mock.count("start")).toBe(2);
  });

  test.each([100, 3_000])("of %d bytes keeps an object that appears meanwhile", async (size) => {
    mock.fault = ({ operation, key }) => void (operation !== "get" && mock.add(key, "first"));
    expect(await upload(url, contents.subarray(0, size))).toBe(false);
    expect([String(await download()), mock.uploads.size]).toEqual(["first", 0]);
  });

  test("works on a server without conditional writes, and still keeps existing objects", async () => {
    mock.fault = ({ headers }) =>
      headers["if-none-match"] ? refusal(501, "NotImplemented") : undefined;
    expect([await upload(), await upload()]).toEqual([true, false]);
  });

  test("needs no right to read, and still keeps existing objects", async () => {
    mock.fault = ({ operation }) =>
      operation === "get" ? refusal(403, "AccessDenied") : undefined;
    expect([await upload(), await upload()]).toEqual([true, false]);
  });

  test("needs no cleanup if the server reports an empty list as NoSuchUpload", async () => {
    mock.failNext("uploads", refusal(404, "NoSuchUpload"), refusal(403, "AccessDenied"));
    const cleanUp = () => storage.abortUploads("s3://bucket/p", () => true);
    await cleanUp();
    await expect(cleanUp()).rejects.toThrow("AccessDenied");
  });

  test("is cleaned up only if it is an obsolete or old backup in this very folder", async () => {
    const keys = [name, "full-000000000009.db", "full-000000000008.db", "video.db", `q/${name}`];
    for (const [index, key] of keys.entries()) {
      mock.uploads.set(key, { key: `p/${key}`, startedMs: index < 2 ? Date.now() : 0, parts: [] });
    }
    await storage.abortUploads("s3://bucket/p", ({ revision }) => revision <= 7);
    expect([...mock.uploads.keys()]).toEqual(["full-000000000009.db", "video.db", `q/${name}`]);
  });
});

describe("a request", () => {
  test("is repeated if its response is cut off", async () => {
    mock.add(`p/${name}`, contents);
    mock.failNext("get", "cutBody");
    mock.failNext("list", "cutBody");
    expect([await list(), await download()]).toEqual([[url], contents]);
  });

  test.each(["stall", "stallBody"] as const)("gives up after repeated %s", async (fault) => {
    storage = open({ stallTimeoutMs: 20 });
    mock.add(`p/${name}`, contents);
    mock.fault = () => fault;
    expect(await failureOf(download())).toContain("stalled");
    expect(await failureOf(list())).toContain("stalled");
  });

  test("gets its range from a server that sends the whole object", async () => {
    mock.fault = () => ({ status: 200, body: contents });
    expect(await download()).toEqual(contents);
  });

  test("is not repeated after a refusal", async () => {
    expect(await failureOf(list("s3://other/p"))).toMatch(/NoSuchBucket.*\n.*create the bucket/);
    expect(mock.requests).toHaveLength(1);
  });

  test("adopts the server's region and clock", async () => {
    mock.region = "eu-north-1";
    mock.clockOffsetMs = -5 * 3_600_000;
    await upload();
    expect(Math.round((storage.nowMs() - Date.now()) / 3_600_000)).toBe(-5);
    // One request learns the region and the time, and the second finds that the name is free.
    expect(mock.count("get")).toBe(2);
  });

  test("that fails does not make a backup look damaged", async () => {
    mock.add(`p/${name}`, "");
    expect(await readBackup({ storage, path: url })).toHaveProperty("error");
    mock.fault = () => refusal(500, "InternalError");
    expect(await failureOf(readBackup({ storage, path: url }))).toContain("InternalError");
  });
});

describe("a read", () => {
  const large = randomBytes(2_000_000);
  const read = (positions: number[], length: number) =>
    storage.read(url, (disk) =>
      withFile(disk, url, "read", async (file) => {
        for (const at of positions) {
          const bytes = await readAt(file, at, length);
          expect(bytes.equals(large.subarray(at, at + length))).toBe(true);
        }
      }),
    );
  beforeEach(() => mock.add(`p/${name}`, large));

  test("of both ends transfers two small ranges", async () => {
    await read([0, 4_096, 1_999_900, 1_999_000, 8], 100);
    const ranges = mock.requests.map(({ headers }) => headers.range);
    expect(ranges).toEqual(["bytes=0-16383", "bytes=1998848-2015231"]);
  });

  test("of everything in small steps takes few requests", async () => {
    await read(
      Array.from({ length: 200 }, (_, index) => index * 10_000),
      10_000,
    );
    expect(mock.count("get")).toBe(7);
    await read([700_001, 3], 1_200_000);
  });

  test("reports its progress, and the listing has the time of the object", async () => {
    mock.objects.set(`p/${name}`, { bytes: contents.subarray(0, 2_500), modifiedMs: 7_000 });
    const listed = await storage.list("s3://bucket/p");
    expect(listed).toMatchObject([{ modifiedMs: 7_000 }]);
    const onBytes = vi.fn();
    await storage.fetch(url, async () => join(folder, "copy"), onBytes);
    expect(onBytes.mock.calls).toEqual([[1_000], [1_000], [500]]);
  });

  test.each([
    [403, "InvalidObjectState", "restore-object"],
    [400, "KMS.DisabledException", "kms:Decrypt"],
    [403, "AccessDenied", "s3:GetObject"],
    [404, "NoSuchKey", "lifecycle rule"],
  ])("blames only the object for %d %s", async (status, code, hint) => {
    mock.fault = () => refusal(status, code);
    const expected = { name: "UnreadableBackupError", hint: expect.stringContaining(hint) };
    await expect(read([0], 1)).rejects.toMatchObject(expected);
    await expect(download()).rejects.toMatchObject(expected);
  });

  test.each([
    [400, "KMS.ThrottlingException"],
    [403, "InvalidAccessKeyId"],
    [404, "NoSuchBucket"],
  ])("does not blame the object for %d %s", async (status, code) => {
    mock.fault = () => refusal(status, code);
    await expect(download()).rejects.toMatchObject({ name: "OperationError" });
  });

  test.each([
    ["deleted", () => mock.objects.clear()],
    ["replaced", () => mock.add(`p/${name}`, Buffer.alloc(large.length))],
    ["replaced", () => mock.add(`p/${name}`, "shorter")],
  ])("notices that the object is %s between two ranges", async (word, change) => {
    mock.fault = () => void (mock.count("get") === 2 && change());
    expect(await failureOf(download())).toContain(`${word} while it was being read`);
  });
});

describe("credentials", () => {
  const keysOf = (id: string) => `aws_access_key_id = ${id}\r\naws_secret_access_key = hunter2\r\n`;
  const withoutKeys = () => {
    vi.stubEnv("AWS_ACCESS_KEY_ID", undefined);
    vi.stubEnv("AWS_SECRET_ACCESS_KEY", undefined);
  };

  test.each(["utf8", "utf16le"] as const)(
    "come from a profile in %s with a byte order mark and CRLF, and are reread after a refusal",
    async (encoding) => {
      const save = (file: string, text: string) =>
        writeFile(join(folder, file), `\uFEFF${text}`, encoding);
      withoutKeys();
      vi.stubEnv("AWS_PROFILE", "backup");
      mock.region = "eu-west-3";
      await save("config", "[profile backup]\r\nregion = eu-west-3 # Paris\r\n");
      await save("credentials", `[backup]\r\n${keysOf("OLD")}[default]\r\n${keysOf("OTHER")}`);
      expect(await failureOf(list())).toContain("InvalidAccessKeyId");
      await save("credentials", `[backup]\r\n${keysOf(testKeys.id)}`);
      await list();
      expect(mock.requests).toHaveLength(2);
    },
  );

  test("in the environment are trimmed and override the profile", async () => {
    await writeFile(join(folder, "credentials"), `[other]\n${keysOf("OTHER")}`);
    vi.stubEnv("AWS_PROFILE", "other");
    vi.stubEnv("AWS_ACCESS_KEY_ID", `${testKeys.id}\n`);
    vi.stubEnv("AWS_SESSION_TOKEN", "session\n");
    vi.stubEnv("AWS_ENDPOINT_URL_S3", mock.url);
    vi.stubEnv("AWS_ENDPOINT_URL", `${mock.url}/other`);
    await list();
    expect(mock.requests[0]?.headers["x-amz-security-token"]).toBe("session");
  });

  test("come from a web identity token", async () => {
    withoutKeys();
    await writeFile(join(folder, "token"), "a.jwt.token");
    vi.stubEnv("AWS_WEB_IDENTITY_TOKEN_FILE", join(folder, "token"));
    vi.stubEnv("AWS_ROLE_ARN", "arn:aws:iam::123456789012:role/backup");
    await list();
    expect(String(mock.requests[0]?.body)).toContain("WebIdentityToken=a.jwt.token");
    expect(mock.requests[1]?.headers["x-amz-security-token"]).toBe("role-session");
  });

  test("are not sought at the metadata service if an endpoint is set", async () => {
    withoutKeys();
    // The mock also stands in for the metadata service, so a lookup would appear in its requests.
    vi.stubEnv("AWS_EC2_METADATA_DISABLED", undefined);
    expect(await failureOf(list())).toMatch(/cannot get credentials.*\nset AWS_ACCESS_KEY_ID/);
    expect(mock.requests).toEqual([]);
  });

  test("are redacted from a server's error", async () => {
    vi.stubEnv("AWS_SESSION_TOKEN", "the/token");
    const echo = `${testKeys.id} ${testKeys.secret} the/token the%2Ftoken \u001b[2J`;
    mock.fault = () => refusal(403, "SignatureDoesNotMatch", echo);
    expect(await failureOf(list())).toContain(`${"[redacted] ".repeat(4)} [2J`);
  });

  test.each([
    ["AWS_SECRET_ACCESS_KEY", "", "AWS_SECRET_ACCESS_KEY is not set"],
    ["AWS_PROFILE", "missing", "the profile missing is not in"],
    ["AWS_ENDPOINT_URL", "http://key:hunter2@127.0.0.1:1", "contains credentials"],
    ["AWS_ENDPOINT_URL", "127.0.0.1:1/hunter2", "is not an HTTP URL"],
    ["AWS_CA_BUNDLE", "missing.pem", "missing.pem cannot be read"],
  ])("are not sent if %s is %j", async (variable, value, message) => {
    vi.stubEnv(variable, value);
    const failure = await failureOf(list());
    expect(failure).toContain(message);
    expect(failure).not.toContain("hunter2");
    expect(mock.requests).toEqual([]);
  });
});

test("a scratch directory replaces those of killed commands, but not those in use", async () => {
  await mkdir(join(folder, "portal-s3-scratch-killed", "files"), { recursive: true });
  const [first, second] = [new Scratch(folder), new Scratch(folder)];
  await writeFile(await first.newPath(), "x");
  await second.newPath();
  expect(await readdir(folder)).toHaveLength(2);
  await Promise.all([first.close(), second.close()]);
  expect(await readdir(folder)).toEqual([]);
});
