// An S3 server for tests, with one bucket in memory and injectable faults. It checks the access key,
// region and time of a signature, but not the signature itself. `npm run test:deploy` covers that.

import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { vi } from "vitest";

export type Operation =
  | "list"
  | "get"
  | "put"
  | "delete"
  | "start"
  | "part"
  | "finish"
  | "abort"
  | "uploads"
  | "assumeRole";

export interface MockRequest {
  readonly operation: Operation;
  readonly key: string;
  readonly query: URLSearchParams;
  readonly headers: IncomingMessage["headers"];
  readonly body: Buffer;
}

/** "drop" and "stall" ignore the request. The other names carry it out and spoil the response. */
export type Fault = Reply | "drop" | "stall" | "loseResponse" | "cutBody" | "stallBody";

interface Reply {
  readonly status: number;
  readonly body?: string | Buffer;
  readonly headers?: Record<string, string>;
}

export const testKeys = { id: "AKIATESTKEYID", secret: "test/secret+key" };

export function refusal(status: number, code: string, message = "refused", more = ""): Reply {
  return { status, body: tag("Error", text("Code", code) + text("Message", message) + more) };
}

export class MockS3 {
  readonly objects = new Map<string, { bytes: Buffer; modifiedMs: number }>();
  readonly uploads = new Map<string, { key: string; startedMs: number; parts: Buffer[] }>();
  readonly requests: MockRequest[] = [];
  fault: (request: MockRequest) => Fault | undefined | Promise<Fault | undefined> = () => undefined;
  region = "us-east-1";
  accessKeyId = testKeys.id;
  clockOffsetMs = 0;
  pageSize = 2;
  roleLifetimeMs = 3_600_000;
  #hasStubs = false;
  readonly #server: Server = createServer({ keepAliveTimeout: 0 }, (request, response) => {
    this.#serve(request, response).catch(() => response.destroy());
  });

  /** Starts a server, and sets its `variables` in this process until `close` is called. */
  static async start(home: string): Promise<MockS3> {
    const mock = await MockS3.listen();
    for (const [name, value] of Object.entries(mock.variables(home))) vi.stubEnv(name, value);
    mock.#hasStubs = true;
    return mock;
  }

  /** Starts a server without changing the environment, which also works outside vitest. */
  static async listen(): Promise<MockS3> {
    const mock = new MockS3();
    await once(mock.#server.listen(0, "127.0.0.1"), "listening");
    return mock;
  }

  /**
   * Returns replacements for all AWS and proxy variables that lead only to this server. The shared
   * files are looked up in `home`.
   */
  variables(home: string): Record<string, string | undefined> {
    const inherited = Object.keys(process.env).filter((name) =>
      /^AWS_|^PORTAL_S3_|_PROXY$/i.test(name),
    );
    return {
      ...Object.fromEntries(inherited.map((name) => [name, undefined])),
      AWS_ENDPOINT_URL: this.url,
      AWS_EC2_METADATA_DISABLED: "true",
      AWS_EC2_METADATA_SERVICE_ENDPOINT: this.url,
      AWS_SHARED_CREDENTIALS_FILE: join(home, "credentials"),
      AWS_CONFIG_FILE: join(home, "config"),
      AWS_ACCESS_KEY_ID: testKeys.id,
      AWS_SECRET_ACCESS_KEY: testKeys.secret,
      AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED: "true",
    };
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  connections(): Promise<number> {
    return new Promise((resolve) => this.#server.getConnections((_, count) => resolve(count)));
  }

  keys(): string[] {
    return [...this.objects.keys()].sort();
  }

  add(key: string, bytes: string | Buffer): void {
    this.objects.set(key, { bytes: Buffer.from(bytes), modifiedMs: this.#nowMs() });
  }

  count(operation: Operation): number {
    return this.requests.filter((request) => request.operation === operation).length;
  }

  /** Applies the faults to the next requests of an operation, one each. */
  failNext(operation: Operation, ...faults: Fault[]): void {
    const others = this.fault;
    this.fault = (request) => (request.operation === operation ? faults.shift() : others(request));
  }

  close(): void {
    this.#server.close().closeAllConnections();
    if (this.#hasStubs) vi.unstubAllEnvs();
  }

  async #serve(incoming: IncomingMessage, response: ServerResponse): Promise<void> {
    const { pathname, searchParams: query } = new URL(incoming.url as string, this.url);
    const hosted = incoming.headers.host?.startsWith("bucket.") ? "/bucket" : "";
    const [, bucket, ...rest] = (hosted + pathname).split("/");
    const key = decodeURIComponent(rest.join("/"));
    const operation = bucket ? operationOf(incoming.method, key, query) : "assumeRole";
    const { headers } = incoming;
    const request = { operation, key, query, headers, body: await buffer(incoming) };
    this.requests.push(request);
    const fault = await this.fault(request);
    if (fault === "stall") return;
    if (fault === "drop") return void response.destroy();
    const reply = typeof fault === "object" ? fault : this.#answer(bucket, request);
    if (fault === "loseResponse") return void response.destroy();
    const body = Buffer.from(reply.body ?? "");
    const date = new Date(this.#nowMs()).toUTCString();
    response.writeHead(reply.status, { date, "content-length": body.length, ...reply.headers });
    if (typeof fault !== "string") return void response.end(body);
    response.write(body.subarray(0, body.length >> 1), () => {
      if (fault === "cutBody") response.destroy();
    });
  }

  #answer(bucket: string | undefined, request: MockRequest): Reply {
    if (request.operation === "assumeRole") return this.#assumeRole(request);
    const { authorization = "", "x-amz-date": date = "" } = request.headers;
    const [, id, region] = /Credential=([^/]*)\/\d+\/([^/]*)/.exec(authorization) ?? [];
    if (id !== this.accessKeyId) return refusal(403, "InvalidAccessKeyId", `unknown key ${id}`);
    if (region !== this.region) {
      return refusal(400, "AuthorizationHeaderMalformed", "region", text("Region", this.region));
    }
    const signedAt = String(date).replace(/(....)(..)(..T..)(..)/, "$1-$2-$3:$4:");
    if (Math.abs(Date.parse(signedAt) - this.#nowMs()) > 15 * 60_000) {
      return refusal(403, "RequestTimeTooSkewed");
    }
    return bucket === "bucket" ? this.#perform(request) : refusal(404, "NoSuchBucket");
  }

  #perform({ operation, key, query, headers, body }: MockRequest): Reply {
    const id = query.get("uploadId") ?? `upload-${this.requests.length}`;
    const upload = this.uploads.get(id);
    if (query.has("uploadId") && upload === undefined) return refusal(404, "NoSuchUpload");
    if (headers["if-none-match"] && this.objects.has(key))
      return refusal(412, "PreconditionFailed");
    switch (operation) {
      case "list":
        return this.#list(query);
      case "uploads":
        return this.#listUploads(query);
      case "get":
        return this.#get(key, headers.range ?? "");
      case "put":
        this.add(key, body);
        return { status: 200 };
      case "start":
        this.uploads.set(id, { key, startedMs: this.#nowMs(), parts: [] });
        return { status: 200, body: tag("InitiateMultipartUploadResult", text("UploadId", id)) };
      case "part":
        (upload?.parts as Buffer[])[Number(query.get("partNumber")) - 1] = body;
        return { status: 200, headers: { etag: md5(body) } };
      case "finish": {
        const parts = upload?.parts as Buffer[];
        const tags = [...String(body).matchAll(/<ETag>(\w+)/g)].map(([, etag]) => etag);
        if (tags.join() !== parts.map(md5).join()) return refusal(400, "InvalidPart");
        this.add(key, Buffer.concat(parts));
        this.uploads.delete(id);
        return { status: 200, body: tag("CompleteMultipartUploadResult", text("Key", key)) };
      }
      default:
        if (operation === "abort") this.uploads.delete(id);
        else this.objects.delete(key);
        return { status: 204 };
    }
  }

  #get(key: string, range: string): Reply {
    const object = this.objects.get(key);
    if (object === undefined) return refusal(404, "NoSuchKey");
    const [start = 0, last = 0] = range.slice("bytes=".length).split("-").map(Number);
    const body = object.bytes.subarray(start, last + 1);
    if (body.length === 0) return refusal(416, "InvalidRange");
    const headers = {
      "content-range": `bytes ${start}-${start + body.length - 1}/${object.bytes.length}`,
      etag: md5(object.bytes),
      "last-modified": new Date(object.modifiedMs).toUTCString(),
    };
    return { status: 206, body, headers };
  }

  #list(query: URLSearchParams): Reply {
    const prefix = query.get("prefix") ?? "";
    const after = Buffer.from(query.get("continuation-token") ?? "", "base64").toString();
    const keys = this.keys().filter(
      (key) => key.startsWith(prefix) && key > after && !key.includes("/", prefix.length),
    );
    const page = keys.slice(0, this.pageSize);
    const items = page.map((key) => {
      const { bytes, modifiedMs } = this.objects.get(key) as { bytes: Buffer; modifiedMs: number };
      const fields = text("Key", key) + text("ETag", md5(bytes)) + text("Size", bytes.length);
      return tag("Contents", fields + text("LastModified", new Date(modifiedMs).toISOString()));
    });
    const next = text("NextContinuationToken", Buffer.from(page.at(-1) ?? "").toString("base64"));
    const more = text("IsTruncated", keys.length > page.length) + next;
    return { status: 200, body: tag("ListBucketResult", more + items.join("")) };
  }

  #listUploads(query: URLSearchParams): Reply {
    const all = [...this.uploads]
      .filter(([, { key }]) => key.startsWith(query.get("prefix") ?? ""))
      .filter(([id]) => id > (query.get("upload-id-marker") ?? ""))
      .sort(([a], [b]) => (a < b ? -1 : 1));
    const page = all.slice(0, this.pageSize);
    const items = page.map(([id, { key, startedMs }]) => {
      const started = text("Initiated", new Date(startedMs).toISOString());
      return tag("Upload", text("Key", key) + text("UploadId", id) + started);
    });
    const next = text("NextUploadIdMarker", page.at(-1)?.[0] ?? "");
    const more = text("IsTruncated", all.length > page.length) + next;
    return { status: 200, body: tag("ListMultipartUploadsResult", more + items.join("")) };
  }

  #assumeRole({ body }: MockRequest): Reply {
    const action = new URLSearchParams(String(body)).get("Action");
    const fields =
      text("AccessKeyId", this.accessKeyId) +
      text("SecretAccessKey", testKeys.secret) +
      text("SessionToken", "role-session") +
      text("Expiration", new Date(Date.now() + this.roleLifetimeMs).toISOString());
    const result = tag(`${action}Result`, tag("Credentials", fields));
    return { status: 200, body: tag(`${action}Response`, result) };
  }

  #nowMs(): number {
    return Date.now() + this.clockOffsetMs;
  }
}

function operationOf(method: string | undefined, key: string, query: URLSearchParams): Operation {
  const isUpload = query.has("uploadId");
  if (method === "PUT") return isUpload ? "part" : "put";
  if (method === "POST") return isUpload ? "finish" : "start";
  if (method === "DELETE") return isUpload ? "abort" : "delete";
  if (key !== "") return "get";
  return query.has("uploads") ? "uploads" : "list";
}

function tag(name: string, inner: string): string {
  return `<${name}>${inner}</${name}>`;
}

function text(name: string, value: unknown): string {
  return tag(name, String(value).replaceAll("&", "&amp;").replaceAll("<", "&lt;"));
}

function md5(bytes: Buffer): string {
  return createHash("md5").update(bytes).digest("hex");
}
