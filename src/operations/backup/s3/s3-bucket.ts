// The requests that backups send to one S3 bucket. Each request is retried with backoff, follows the
// bucket to its region, and fails with an S3Error. Memory is bounded by the size of a range or part.

import { createHash } from "node:crypto";
import type { Readable } from "node:stream";
import * as sdk from "@aws-sdk/client-s3";
import { orAborted } from "../../../base/async/abort.ts";
import { type BackoffRule, backoffDelayMs } from "../../../base/async/backoff.ts";
import { OperationError } from "../../../base/operation-error.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { delay, waitAtMost } from "../../../io/time/delay.ts";
import { UnreadableBackupError } from "../backup-errors.ts";
import { connectS3, type S3Connection, type S3Settings } from "./s3-client.ts";
import { credentialsError, isTransient, regionIn, S3Error, type SdkError } from "./s3-failure.ts";

export interface BucketOptions extends S3Settings {
  readonly stallTimeoutMs?: number;
  readonly backoff?: BackoffRule;
}

export interface ObjectRange {
  readonly start: number;
  readonly bytes: Buffer;
  /** The size of the whole object. */
  readonly sizeBytes: number;
  readonly modifiedMs?: number | undefined;
  /** The ETag is opaque. It is not an MD5 if the object is encrypted or has parts. */
  readonly tag?: string | undefined;
}

/** Reads up to `length` bytes at `start`. */
export type ReadRange = (start: number, length: number) => Promise<ObjectRange>;

export interface Upload {
  readonly key: string;
  readonly id: string;
  readonly startedMs?: number | undefined;
}

type Send<Result> = (
  client: sdk.S3Client,
  options: { abortSignal: AbortSignal },
) => Promise<Result>;

export const maxAttempts = 6;
/** A stall costs a whole timeout, so it counts as several attempts. */
const attemptsPerStall = 2;
export const defaultBackoff: BackoffRule = { initialMs: 250, maxMs: 4_000, jitter: "half" };
const maxRetryDelayMs = 20_000;
const defaultStallTimeoutMs = 20_000;
/** Limit on the time to abort an upload, which may delay the exit after a signal. */
const abortTimeoutMs = 5_000;
/** The server's clock is known only to the second, so a smaller difference is ignored. */
const minClockOffsetMs = 10_000;

export class S3Bucket {
  readonly #name: string;
  readonly #options: BucketOptions;
  readonly #signal: AbortSignal;
  #connection: Promise<S3Connection> | undefined;
  #region: string | undefined;
  #clockOffsetMs = 0;
  #hasConditionalWrites = true;

  /** `signal` cancels all requests except those that abort an upload. */
  constructor(name: string, options: BucketOptions, signal: AbortSignal) {
    this.#name = name;
    this.#options = options;
    this.#signal = signal;
  }

  /** How far the server's clock is ahead of this machine's. */
  get clockOffsetMs(): number {
    return Math.abs(this.#clockOffsetMs) < minClockOffsetMs ? 0 : this.#clockOffsetMs;
  }

  /** Yields the objects whose keys start with `prefix` and have no further slash. */
  async *list(prefix: string): AsyncGenerator<sdk._Object> {
    const input = { Bucket: this.#name, Prefix: prefix, Delimiter: "/" };
    const pages = new PageTokens(this.#url(prefix));
    for (let token: string | undefined; ; ) {
      const page = await this.#send("list", prefix, (client, options) =>
        client.send(new sdk.ListObjectsV2Command({ ...input, ContinuationToken: token }), options),
      );
      // Any other server that answers 200 would otherwise look like an empty bucket.
      if (page.IsTruncated === undefined && page.Name === undefined) throw pages.invalid();
      yield* (page.Contents ?? []).filter(({ Key }) => Key?.startsWith(prefix));
      if (!page.IsTruncated) return;
      token = pages.next(page.NextContinuationToken);
    }
  }

  /**
   * Returns a reader whose ranges all come from one version of an object. It rejects with an
   * UnreadableBackupError if the failure concerns only that object.
   */
  reader(key: string): ReadRange {
    let first: ObjectRange | undefined;
    return async (start, length) => {
      const range = await this.read(key, start, length).catch((error) => {
        if (!(error instanceof S3Error && error.concernsObject)) throw error;
        throw new UnreadableBackupError(error.message, error.hint);
      });
      first ??= range;
      if (range && range.sizeBytes === first?.sizeBytes && range.tag === first.tag) return range;
      throw new UnreadableBackupError(
        first === undefined
          ? `cannot open ${this.#url(key)}: the object does not exist`
          : `${this.#url(key)} was ${range ? "replaced" : "deleted"} while it was being read`,
        "check the name, and whether another command or a lifecycle rule changes these backups",
      );
    };
  }

  /** Reads up to `length` bytes at `start`. Resolves to undefined if the object does not exist. */
  async read(key: string, start: number, length: number): Promise<ObjectRange | undefined> {
    const input = { Bucket: this.#name, Key: key, Range: `bytes=${start}-${start + length - 1}` };
    try {
      return await this.#send("read", key, async (client, options) => {
        const response = await client.send(new sdk.GetObjectCommand(input), options);
        const { ContentRange, ContentLength, LastModified, ETag } = response;
        const sizeBytes = Number(ContentRange?.split("/")[1] ?? ContentLength);
        // HTTP allows a server to ignore the range and send the whole object.
        const skip = start - Number(ContentRange?.match(/\d+/)?.[0] ?? 0);
        if (!Number.isSafeInteger(sizeBytes) || skip < 0) {
          (response.Body as Readable).destroy();
          const cause = skip < 0 ? "sent the wrong range" : "does not report its size";
          throw new OperationError(`cannot read ${this.#url(key)}: the server ${cause}`);
        }
        const wanted = Math.max(0, Math.min(length, sizeBytes - start));
        const bytes = await readBody(response.Body as Readable, skip, wanted);
        return { start, bytes, sizeBytes, modifiedMs: LastModified?.getTime(), tag: ETag };
      });
    } catch (error) {
      if (!(error instanceof S3Error)) throw error;
      if (error.status === 404 && error.reason !== "NoSuchBucket") return undefined;
      // The object is empty, or a shorter one has replaced it.
      if (error.status !== 416) throw error;
      return { start, bytes: Buffer.alloc(0), sizeBytes: 0 };
    }
  }

  /** Resolves to false if the object exists and `replaces` is false. */
  put(key: string, bytes: Buffer, replaces: boolean): Promise<boolean> {
    const input = { ...this.#newObject(key), Body: bytes, ContentMD5: md5(bytes) };
    return this.#create(key, replaces, (IfNoneMatch) => (client, options) => {
      return client.send(new sdk.PutObjectCommand({ ...input, IfNoneMatch }), options);
    });
  }

  async remove(key: string): Promise<void> {
    await this.#send("delete", key, (client, options) =>
      client.send(new sdk.DeleteObjectCommand({ Bucket: this.#name, Key: key }), options),
    ).catch((error) => {
      // Unlike Amazon S3, some servers refuse to delete an object that is already gone.
      if (!(error instanceof S3Error && error.reason === "NoSuchKey")) throw error;
    });
  }

  async startUpload(key: string): Promise<Upload> {
    const { UploadId } = await this.#send("write", key, (client, options) =>
      client.send(new sdk.CreateMultipartUploadCommand(this.#newObject(key)), options),
    );
    if (UploadId) return { key, id: UploadId };
    throw new OperationError(`cannot write ${this.#url(key)}: the server sent no upload ID`);
  }

  /** Resolves to the part's ETag. Parts are numbered from 1. */
  async putPart(upload: Upload, number: number, bytes: Buffer): Promise<string> {
    const input = { ...this.#about(upload), PartNumber: number, ContentMD5: md5(bytes) };
    const { ETag } = await this.#send("write", upload.key, (client, options) =>
      client.send(new sdk.UploadPartCommand({ ...input, Body: bytes }), options),
    );
    return ETag as string;
  }

  /** Makes the object visible. Resolves to false if it exists and `replaces` is false. */
  finishUpload(upload: Upload, tags: readonly string[], replaces: boolean): Promise<boolean> {
    const Parts = tags.map((ETag, index) => ({ ETag, PartNumber: index + 1 }));
    const input = { ...this.#about(upload), MultipartUpload: { Parts } };
    return this.#create(upload.key, replaces, (IfNoneMatch) => (client, options) => {
      return client.send(
        new sdk.CompleteMultipartUploadCommand({ ...input, IfNoneMatch }),
        options,
      );
    });
  }

  async abortUpload(upload: Upload): Promise<void> {
    const send: Send<unknown> = (client, options) =>
      client.send(new sdk.AbortMultipartUploadCommand(this.#about(upload)), options);
    const signal = AbortSignal.timeout(abortTimeoutMs);
    await this.#send("abort the upload of", upload.key, send, signal).catch((error) => {
      if (!(error instanceof S3Error && error.status === 404)) throw error;
    });
  }

  /** Yields the unfinished uploads whose keys start with `prefix`. */
  async *uploads(prefix: string): AsyncGenerator<Upload> {
    const pages = new PageTokens(this.#url(prefix));
    for (let markers = {}; ; ) {
      const input = { Bucket: this.#name, Prefix: prefix, ...markers };
      const page = await this.#send("list the uploads in", prefix, (client, options) =>
        client.send(new sdk.ListMultipartUploadsCommand(input), options),
      ).catch((error) => {
        // rclone sends this error for a bucket that has never had an upload.
        if (!(error instanceof S3Error && error.reason === "NoSuchUpload")) throw error;
      });
      if (!page) return;
      for (const { Key, UploadId, Initiated } of page.Uploads ?? []) {
        if (Key?.startsWith(prefix) && UploadId)
          yield { key: Key, id: UploadId, startedMs: Initiated?.getTime() };
      }
      if (!page.IsTruncated) return;
      pages.next(`${page.NextKeyMarker} ${page.NextUploadIdMarker}`);
      markers = { KeyMarker: page.NextKeyMarker, UploadIdMarker: page.NextUploadIdMarker };
    }
  }

  async close(): Promise<void> {
    (await this.#connection?.catch(() => undefined))?.client.destroy();
  }

  /** Sends a write that is conditional unless `replaces` is set or the server lacks conditions. */
  async #create(
    key: string,
    replaces: boolean,
    request: (ifNoneMatch: string | undefined) => Send<unknown>,
  ): Promise<boolean> {
    const isConditional = !replaces && this.#hasConditionalWrites;
    try {
      await this.#send("write", key, request(isConditional ? "*" : undefined));
      return true;
    } catch (error) {
      if (!isConditional || !(error instanceof S3Error)) throw error;
      if (error.status === 412 || error.reason === "PreconditionFailed") return false;
      if (error.status !== 501 && error.reason !== "NotImplemented") throw error;
      await this.#send("write", key, request(undefined));
      // Only this success shows that the server lacks conditions, and not encryption, for example.
      this.#hasConditionalWrites = false;
      return true;
    }
  }

  async #send<Result>(
    verb: string,
    key: string,
    send: Send<Result>,
    signal = this.#signal,
  ): Promise<Result> {
    const { backoff = defaultBackoff } = this.#options;
    for (let attempt = 1, hasRenewed = false; ; attempt++) {
      signal.throwIfAborted();
      const { client, region, server, secrets } = await orAborted(this.#connect(), signal);
      const signedOffsetMs = client.config.systemClockOffset;
      try {
        return await send(client, { abortSignal: signal });
      } catch (caught) {
        signal.throwIfAborted();
        if (caught instanceof OperationError) throw caught;
        const error = caught as SdkError;
        const hasMoved = (regionIn(error) ?? region) !== region;
        if (hasMoved) this.#region = regionIn(error);
        // The SDK adopts the server's time from every response, including a refusal.
        const clockStepMs = Math.abs(client.config.systemClockOffset - signedOffsetMs);
        const renews: boolean = !hasRenewed && /^(ExpiredToken|TokenRefresh)/.test(error.name);
        hasRenewed ||= renews;
        const isCorrected = hasMoved || renews || clockStepMs > minClockOffsetMs;
        if (error.name === "TimeoutError" && !error.code) attempt += attemptsPerStall - 1;
        const isFinal = attempt >= maxAttempts || !(isCorrected || isTransient(error));
        const failure = new S3Error(`${verb} ${this.#url(key)}`, error, server, secrets);
        // A new client gets new credentials and rereads the files, which may have been replaced.
        if (hasMoved || renews || (isFinal && failure.mayBeStale)) this.#connection = undefined;
        if (isFinal) throw failure;
        const askedMs = 1_000 * Number(error.$response?.headers?.["retry-after"]) || 0;
        const waitMs = Math.max(backoffDelayMs(backoff, attempt - 1), askedMs);
        if (!isCorrected) await delay(systemClock, Math.min(waitMs, maxRetryDelayMs), signal);
      } finally {
        this.#clockOffsetMs = client.config.systemClockOffset;
      }
    }
  }

  /** Resolves to a connection that has credentials, and to the strings that must never be shown. */
  async #connect(): Promise<S3Connection & { readonly secrets: readonly string[] }> {
    const { stallTimeoutMs = defaultStallTimeoutMs, addressingStyle, access } = this.#options;
    const credentialsTimeoutMs = (stallTimeoutMs * maxAttempts) / attemptsPerStall;
    const known = { region: this.#region, clockOffsetMs: this.#clockOffsetMs };
    this.#connection ??= connectS3({
      ...known,
      addressingStyle,
      access,
      stallTimeoutMs,
      credentialsTimeoutMs,
    });
    try {
      const connection = await this.#connection;
      const asking = connection.client.config.credentials();
      const keys = await waitAtMost(systemClock, credentialsTimeoutMs, asking);
      if (!keys)
        throw new Error(`their source did not answer in ${credentialsTimeoutMs / 1_000} s`);
      const { accessKeyId, secretAccessKey, sessionToken } = keys;
      const secrets = [sessionToken, secretAccessKey, accessKeyId].flatMap((one) => one || []);
      return { ...connection, secrets };
    } catch (error) {
      this.#connection = undefined;
      throw error instanceof OperationError ? error : credentialsError(error as SdkError);
    }
  }

  /** S3 refuses the encryption headers on parts and on reads. */
  #newObject(key: string): sdk.CreateMultipartUploadRequest {
    return { Bucket: this.#name, Key: key, ...this.#options.encryption };
  }

  #about({ key, id }: Upload) {
    return { Bucket: this.#name, Key: key, UploadId: id };
  }

  #url(key: string): string {
    return `s3://${this.#name}/${key}`;
  }
}

/** Rejects a listing that would never end or would silently be incomplete. */
class PageTokens {
  readonly #url: string;
  readonly #seen = new Set<string>();

  constructor(url: string) {
    this.#url = url;
  }

  next(token: string | undefined): string {
    if (!token || this.#seen.has(token)) throw this.invalid();
    this.#seen.add(token);
    return token;
  }

  invalid(): OperationError {
    return new OperationError(
      `cannot list ${this.#url}: the response is not a valid S3 listing`,
      "check that AWS_ENDPOINT_URL names the server's S3 API, and check PORTAL_S3_ADDRESSING_STYLE",
    );
  }
}

/** Keeps `length` bytes after the first `skip`, and stops reading if more follow. */
async function readBody(body: Readable, skip: number, length: number): Promise<Buffer> {
  const bytes = Buffer.allocUnsafe(length);
  let at = -skip;
  for await (const chunk of body as AsyncIterable<Buffer>) {
    if (at + chunk.length > 0) chunk.copy(bytes, Math.max(0, at), Math.max(0, -at));
    at += chunk.length;
    if (at > length) break;
  }
  if (at >= length) return bytes;
  throw Object.assign(new Error("the response is too short"), { code: "ECONNRESET" });
}

function md5(bytes: Buffer): string {
  return createHash("md5").update(bytes).digest("base64");
}
