// Classifies the failures of S3 requests, and words them for users. Servers quote access keys and
// tokens in their errors, so every message is redacted.

import { OperationError } from "../../../base/operation-error.ts";
import { TunnelError } from "../../../io/net/http-tunnel.ts";

/** The fields of the errors that the SDK and Node's sockets raise. */
export interface SdkError extends Error {
  readonly code?: string;
  readonly Region?: string;
  readonly $metadata?: { readonly httpStatusCode?: number };
  readonly $response?: { readonly statusCode?: number; readonly headers?: Record<string, string> };
}

/** A request has failed for good. */
export class S3Error extends OperationError {
  /** S3's error code, such as "NoSuchKey". */
  readonly reason: string;
  readonly status: number | undefined;
  /** True if other objects may be readable, which is not so in an outage. */
  readonly concernsObject: boolean;
  /** True if the cause may be outdated credentials or CAs. */
  readonly mayBeStale: boolean;

  constructor(action: string, error: SdkError, server: string, secrets: readonly string[]) {
    const cause = describe(error, redact(error.message, secrets), server);
    super(`cannot ${action}: ${cause}`, hintFor(action, error));
    this.reason = error.name;
    this.status = statusOf(error);
    this.concernsObject = objectReason.test(error.name) && !isTransient(error);
    const isRefusal = [400, 401, 403, undefined].includes(this.status);
    this.mayBeStale = isRefusal && error.name !== "InvalidObjectState";
  }
}

const maxCauseCharacters = 300;
const transientReasons = new Set([
  "BadDigest",
  "IncompleteBody",
  "InternalError",
  "OperationAborted",
  "RequestTimeout",
  "SlowDown",
  "TemporaryRedirect",
  "TimeoutError",
  "XAmzContentSHA256Mismatch",
]);
const throttlingOrKmsOutage = /Throttl|^KMS\..*(Internal|Timeout|Unavailable)/;
const objectReason = /^(AccessDenied$|InvalidObjectState$|KMS\.)/;
const certificateCode = /CERT|SELF_SIGNED|UNABLE_TO_/;

export function isTransient(error: SdkError): boolean {
  if (transientReasons.has(error.name) || throttlingOrKmsOutage.test(error.name)) return true;
  if (error instanceof TunnelError) return error.status === undefined || error.status >= 500;
  const status = statusOf(error) ?? 0;
  if (status >= 300) return status === 408 || status === 429 || (status >= 500 && status !== 501);
  // The connection failed, or a successful response was cut off.
  return status > 0 || /^E(?!RR_|PROTO)/.test(error.code ?? "");
}

/** Returns the bucket's region if a refusal names it. */
export function regionIn(error: SdkError): string | undefined {
  const region = error.Region ?? error.$response?.headers?.["x-amz-bucket-region"];
  const isRefusal = [301, 302, 307, 400].includes(statusOf(error) ?? 0);
  return isRefusal && /^[\w-]{1,63}$/.test(region ?? "") ? region : undefined;
}

/** Explains why the SDK found no credentials. */
export function credentialsError(error: SdkError): OperationError {
  // Only the errors of requests to a service have metadata.
  const hint = error.$metadata
    ? "check the role and its trust policy. AWS_ENDPOINT_URL, AWS_CA_BUNDLE and HTTPS_PROXY also apply to STS, so use AWS_ENDPOINT_URL_S3 and AWS_ENDPOINT_URL_STS for separate servers"
    : "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE, or AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN, or check the container's credentials agent. With your own endpoint, an EC2 instance's role needs AWS_EC2_METADATA_DISABLED=false";
  // The SDK appends a failed credential_process's command line and output, which may hold secrets.
  const cause = error.message.replace(/Command failed.*/s, "the credential_process failed");
  // Tokens and keys are long runs of these characters, and ordinary words are not.
  const safe = redact(cause.replace(/(?<![\w/+=.-])(?!\/)[\w/+=.-]{40,}/g, "[redacted]"), []);
  return new OperationError(`cannot get credentials for S3: ${safe}`, hint);
}

function statusOf(error: SdkError): number | undefined {
  return error.$metadata?.httpStatusCode ?? error.$response?.statusCode;
}

function describe(error: SdkError, message: string, server: string): string {
  const status = statusOf(error);
  if (error.name === "TimeoutError" && !error.code) return `the connection to ${server} stalled`;
  if (status === undefined || error.code !== undefined) {
    return `the connection to ${server} failed: ${message || error.code}`;
  }
  const isS3Error = /^(?!Error$|Unknown)[a-z][\w.]{0,60}$/i.test(error.name);
  return `${server} responded with status ${status}${isS3Error ? `, ${error.name}: ${message}` : ""}`;
}

function redact(text: string, secrets: readonly string[]): string {
  let safe = text;
  for (const secret of secrets) {
    safe = safe
      .replaceAll(secret, "[redacted]")
      .replaceAll(encodeURIComponent(secret), "[redacted]");
  }
  return safe.replace(/\p{Cc}+/gu, " ").slice(0, maxCauseCharacters);
}

function hintFor(action: string, error: SdkError): string | undefined {
  if (error instanceof TunnelError) return "check HTTPS_PROXY, or add the server to NO_PROXY";
  if (certificateCode.test(error.code ?? "")) {
    return "check the name in AWS_ENDPOINT_URL, and set AWS_CA_BUNDLE to the CA that signed the server's certificate";
  }
  // Providers use different codes for these refusals, so the choice of a hint also uses the text.
  const text = `${error.name} ${error.message}`;
  const isWrite = action.startsWith("write");
  if (/DomainForbidden|virtual.?host|path.?style|ENOTFOUND/i.test(text)) {
    return "check the server's name, and set PORTAL_S3_ADDRESSING_STYLE to virtual for BUCKET.HOST or to path for HOST/BUCKET. Virtual addresses need a host name, and a bucket name without dots";
  }
  if (/\bkms\b|encryption/i.test(text)) {
    return isWrite
      ? "check PORTAL_S3_SSE and PORTAL_S3_SSE_KMS_KEY_ID. A KMS key must be enabled, and the credentials need kms:GenerateDataKey and kms:Decrypt for it"
      : "the KMS key must be enabled, and the credentials need kms:Decrypt for it";
  }
  switch (error.name) {
    case "InvalidObjectState":
      return "retrieve the archived object with `aws s3api restore-object`, and try again when it is available";
    case "NoSuchBucket":
      return "check the bucket's name, or create the bucket";
    case "InvalidAccessKeyId":
    case "SignatureDoesNotMatch":
      return "check the access key, its secret and AWS_REGION";
    case "ExpiredToken":
    case "InvalidToken":
      return "renew the session token";
    case "AccessDenied":
      if (isWrite)
        return "the credentials need s3:PutObject. If the bucket's policy requires server-side encryption, set PORTAL_S3_SSE or PORTAL_S3_SSE_KMS_KEY_ID";
      if (action.startsWith("delete"))
        return "the credentials need s3:DeleteObject, and retention must be longer than any Object Lock";
      return "the credentials need s3:ListBucket and s3:GetObject, s3:PutObject to back up, s3:DeleteObject for retention, and s3:ListBucketMultipartUploads and s3:AbortMultipartUpload to remove unfinished uploads";
    case "RequestTimeTooSkewed":
      return "correct this machine's clock";
    case "AuthorizationHeaderMalformed":
    case "IllegalLocationConstraintException":
    case "PermanentRedirect":
    case "TemporaryRedirect":
      return "set AWS_REGION to the bucket's region, and any AWS_ENDPOINT_URL to that region's server";
    default:
      return statusOf(error) === undefined ? "check AWS_ENDPOINT_URL and the network" : undefined;
  }
}
