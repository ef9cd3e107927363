// Parses s3://bucket/key URLs. As in the AWS command line, the key is literal text without percent
// escapes. An error never quotes the URL, because a malformed one may contain a secret.

import { UsageError } from "../../../base/operation-error.ts";

export interface S3Url {
  readonly bucket: string;
  /** An object's key, or a prefix without its trailing slash. It is empty for the whole bucket. */
  readonly key: string;
}

const maxKeyBytes = 1_024;
const secretParameter = /[?&][^=/]*(secret|key|token|signature|credential|password)[^=/]*=/i;
const example = "write it like s3://bucket/prefix";

/** Throws an OperationError for a URL that is malformed or has another scheme. */
export function isS3Url(path: string): boolean {
  if (/^s3:\//i.test(path)) return Boolean(parseS3Url(path));
  const scheme = /^([a-z][a-z0-9+.-]+):\/\//i.exec(path)?.[1];
  if (scheme === undefined) return false;
  throw new UsageError(
    `backups cannot be stored at ${scheme}:// URLs`,
    "use a directory or s3://bucket/prefix, and give the address of an S3-compatible server in AWS_ENDPOINT_URL",
  );
}

export function parseS3Url(text: string): S3Url {
  const [, bucket = "", rest = ""] = /^s3:\/\/([^/]*)\/?(.*)$/is.exec(text) ?? [];
  if (/[:@]/.test(bucket) || secretParameter.test(text)) {
    throw new UsageError(
      "an S3 URL cannot contain credentials or a server's address",
      `${example}, and set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_ENDPOINT_URL`,
    );
  }
  if (!/^[a-z0-9][\w.-]{0,254}$/i.test(bucket)) {
    throw new UsageError("the S3 URL has no valid bucket name", example);
  }
  const key = rest.replace(/(?<!\/)\/+$/, "");
  // Servers and proxies disagree on whether to normalize such segments.
  const hasOddSegment = key !== "" && key.split("/").some((part) => /^\.{0,2}$/.test(part));
  if (hasOddSegment || hasControlCharacter(key)) {
    throw new UsageError(
      'the S3 URL contains a control character, or a segment that is empty, "." or ".."',
      example,
    );
  }
  if (Buffer.byteLength(key) > maxKeyBytes) {
    throw new UsageError(
      `the S3 URL's key is longer than ${maxKeyBytes} bytes`,
      "shorten the prefix",
    );
  }
  return { bucket, key };
}

export function hasControlCharacter(text: string): boolean {
  return /\p{Cc}/u.test(text);
}
