// Creates a client of the AWS SDK from the usual variables and files. The SDK finds credentials in
// profiles, web identity tokens, containers and EC2 instances. This module adds what the AWS command
// line does and the SDK does not: AWS_CA_BUNDLE, AWS_DEFAULT_REGION, HTTPS_PROXY, and keys in the
// environment that take precedence over AWS_PROFILE.
//
// The SDK reads `process.env`, so this module does too, instead of the command's `io.env`.

import { join } from "node:path";
import type { Readable } from "node:stream";
import { type PutObjectRequest, S3Client } from "@aws-sdk/client-s3";
import { externalDataInterceptor, getHomeDir, parseKnownFiles } from "@smithy/core/config";
import { errorText } from "../../../base/error-text.ts";
import { OperationError } from "../../../base/operation-error.ts";
import { decodeTextFile, parseTextFile } from "../../../base/text/decode-text-file.ts";
import { systemDisk } from "../../../io/disk/disk.ts";
import { readSmallFile } from "../../../io/disk/text-file.ts";
import { execWithTimeout } from "../../../io/process/exec-with-timeout.ts";
import { ProxyAgent } from "./proxy-agent.ts";

export interface S3Connection {
  readonly client: S3Client;
  readonly region: string;
  /** The server, for messages. */
  readonly server: string;
}

/** The settings for which AWS defines no variable. */
export interface S3Settings {
  /** Takes the place of the variables and files. Without an endpoint, the server is Amazon's. */
  readonly access?:
    | {
        readonly endpoint: URL | undefined;
        readonly region: string;
        readonly credentials: { readonly accessKeyId: string; readonly secretAccessKey: string };
      }
    | undefined;
  readonly addressingStyle?: string | undefined;
  readonly encryption?: Pick<PutObjectRequest, "ServerSideEncryption" | "SSEKMSKeyId">;
}

export interface S3ClientOptions extends S3Settings {
  /** Longest time without progress while connecting, sending or receiving. */
  readonly stallTimeoutMs: number;
  /** The bucket's region as the server reported it. It overrides the configuration. */
  readonly region: string | undefined;
  readonly clockOffsetMs: number;
  readonly credentialsTimeoutMs: number;
}

type Profile = Readonly<Record<string, string | undefined>>;

const addressingStyles = ["auto", "path", "virtual"];
/** A page of a listing has at most 1,000 keys of 1 KiB, which escaping can make six times as long. */
const maxXmlMebibytes = 16;

/** Rejects with an OperationError if the configuration is invalid. It sends no request. */
export async function connectS3(options: S3ClientOptions): Promise<S3Connection> {
  const { access } = options;
  const credentials = access?.credentials ?? keysInEnvironment();
  const { profile, services } = await readProfile(credentials !== undefined);
  const endpoint = access ? access.endpoint : endpointOf(profile, services);
  const ownRegion =
    access?.region ??
    variable("AWS_REGION") ??
    variable("AWS_DEFAULT_REGION") ??
    profile.region ??
    "us-east-1";
  const region = options.region ?? ownRegion;
  const style = options.addressingStyle ?? profile["s3.addressing_style"];
  // An instance's role is valid only at AWS, and asking for it elsewhere delays the error about
  // missing credentials. Users of a VPC endpoint can set the variable to "false".
  if (endpoint !== undefined) process.env.AWS_EC2_METADATA_DISABLED ||= "true";
  // Users cannot act on the SDK's notice about its future releases, because it is bundled.
  process.env.AWS_SDK_JS_NODE_VERSION_SUPPORT_WARNING_DISABLED = "true";
  const ca = await readCaBundle(variable("AWS_CA_BUNDLE") ?? profile.ca_bundle);
  // The SDK would never stop a credential_process that hangs.
  externalDataInterceptor.interceptToken("exec", execWithTimeout(options.credentialsTimeoutMs));
  const client = new S3Client({
    region,
    ...(access && { ignoreConfiguredEndpointUrls: true }),
    ...(credentials && { credentials }),
    // STS stays in the configured region, which may be the only one that the network reaches.
    ...(region !== ownRegion && { clientConfig: { region: ownRegion } }),
    ...(endpoint && { endpoint: endpoint.href }),
    forcePathStyle: endpoint ? style !== "virtual" : style === "path",
    systemClockOffset: options.clockOffsetMs,
    // Without a logger, the SDK prints the cause of a failed refresh, which may contain secrets.
    logger: { debug() {}, info() {}, warn() {}, error() {} },
    defaultsMode: "standard",
    // S3Bucket retries, because the SDK's retries do not cover the body of a download.
    maxAttempts: 1,
    // Many compatible servers lack the newer checksums. Uploads carry SHA-256 and MD5 instead.
    requestChecksumCalculation: "WHEN_REQUIRED",
    responseChecksumValidation: "WHEN_REQUIRED",
    expectContinueHeader: false,
    requestHandler: {
      connectionTimeout: options.stallTimeoutMs,
      socketTimeout: options.stallTimeoutMs,
      // An agent's timeout closes idle connections, also those of a client that was replaced.
      httpAgent: { timeout: options.stallTimeoutMs },
      // The SDK's own timeout fires first, so that a silent proxy counts as a stall.
      httpsAgent: new ProxyAgent({ ca, timeoutMs: options.stallTimeoutMs + 500 }, process.env),
    },
  });
  trimResponses(client);
  return { client, region, server: endpoint?.origin ?? `Amazon S3 in ${region}` };
}

/** Throws an OperationError if a variable is invalid. */
export function readS3Settings(): S3Settings {
  const SSEKMSKeyId = variable("PORTAL_S3_SSE_KMS_KEY_ID");
  const method = oneOf("PORTAL_S3_SSE", ["AES256", "aws:kms", "aws:kms:dsse"] as const);
  if (SSEKMSKeyId && (method === "AES256" || /[^!-~]/.test(SSEKMSKeyId))) {
    const hint = "give the ID, ARN or alias of a key, and set PORTAL_S3_SSE to aws:kms";
    throw invalid("PORTAL_S3_SSE_KMS_KEY_ID is malformed, or is combined with AES256", hint);
  }
  const ServerSideEncryption = method ?? (SSEKMSKeyId ? "aws:kms" : undefined);
  const addressingStyle = oneOf("PORTAL_S3_ADDRESSING_STYLE", addressingStyles);
  return { addressingStyle, encryption: { ServerSideEncryption, SSEKMSKeyId } };
}

/**
 * S3 can send status 200 and then fail. The SDK notices that only if the body is empty or ends
 * exactly in "</Error>", so one newline would make a failed upload look like a stored backup.
 */
function trimResponses(client: S3Client): void {
  client.middlewareStack.add(
    (next, context) => async (input) => {
      const result = await next(input);
      const response = result.response as { statusCode: number; body: Readable | Buffer };
      if (context.commandName === "GetObjectCommand" && response.statusCode < 300) return result;
      const xml = await readXml(response.body as Readable);
      response.body = Buffer.from(xml.replace(/^\s*<\?xml.*?\?>/, "").trim());
      return result;
    },
    { step: "deserialize", priority: "low" },
  );
}

async function readXml(body: AsyncIterable<Buffer>): Promise<string> {
  const chunks: Buffer[] = [];
  let sizeBytes = 0;
  for await (const chunk of body) {
    sizeBytes += chunk.length;
    if (sizeBytes > maxXmlMebibytes * 2 ** 20) {
      const hint = "check that AWS_ENDPOINT_URL names the server's S3 API";
      throw invalid(`the server's response exceeds ${maxXmlMebibytes} MiB`, hint);
    }
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}

function oneOf<Value extends string>(name: string, choices: readonly Value[]): Value | undefined {
  const value = variable(name);
  if (value === undefined || choices.includes(value as Value)) return value as Value | undefined;
  throw invalid(`${name} has an unknown value`, `set it to one of ${choices.join(", ")}`);
}

/** Trims the value, because a Kubernetes secret that was made from a file ends in a newline. */
function variable(name: string): string | undefined {
  return process.env[name]?.trim() || undefined;
}

function keysInEnvironment() {
  const accessKeyId = variable("AWS_ACCESS_KEY_ID");
  const secretAccessKey = variable("AWS_SECRET_ACCESS_KEY");
  const sessionToken = variable("AWS_SESSION_TOKEN");
  if (accessKeyId === undefined && secretAccessKey === undefined) return undefined;
  if (accessKeyId === undefined || secretAccessKey === undefined) {
    const missing = accessKeyId === undefined ? "AWS_ACCESS_KEY_ID" : "AWS_SECRET_ACCESS_KEY";
    throw invalid(`${missing} is not set`, "set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY");
  }
  return { accessKeyId, secretAccessKey, ...(sessionToken && { sessionToken }) };
}

async function readProfile(hasKeys: boolean): Promise<{ profile: Profile; services: Profile }> {
  const files = [
    await loadSharedFile(process.env.AWS_SHARED_CREDENTIALS_FILE, "credentials", hasKeys),
    await loadSharedFile(process.env.AWS_CONFIG_FILE, "config", hasKeys),
  ];
  const sections = await parseKnownFiles({});
  const name = process.env.AWS_PROFILE || undefined;
  const profile = sections[name ?? "default"];
  // Going on without the profile's endpoint could send the backup to the wrong server.
  if (name !== undefined && profile === undefined) {
    throw invalid(`the profile ${name} is not in ${files.join(" or ")}`, "check AWS_PROFILE");
  }
  return { profile: profile ?? {}, services: sections[`services.${profile?.services}`] ?? {} };
}

/**
 * Hands a shared file's text to the SDK, and resolves to its path. The SDK would read it only once,
 * only as UTF-8, and would treat an unreadable file as empty.
 */
async function loadSharedFile(
  configured: string | undefined,
  name: string,
  isOptional: boolean,
): Promise<string> {
  const given = configured || `~/.aws/${name}`;
  const path = given.startsWith("~/") ? join(getHomeDir(), given.slice(2)) : given;
  let text = "";
  try {
    const bytes = await readSmallFile(systemDisk, path);
    // Comments are dropped here so that they may be in any encoding.
    if (bytes) text = parseTextFile(bytes, path, (all) => all.replace(/(^|[ \t])[#;].*/gm, ""));
  } catch (error) {
    // A container's user often cannot enter the home directory that it inherits.
    const isDenied = (error as NodeJS.ErrnoException).code === "EACCES";
    if (!isDenied || (configured && !isOptional)) throw invalid(errorText(error));
  }
  externalDataInterceptor.interceptFile(path, text);
  return path;
}

function endpointOf(profile: Profile, services: Profile): URL | undefined {
  const ignores =
    variable("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS") ?? profile.ignore_configured_endpoint_urls;
  if (ignores?.toLowerCase() === "true") return undefined;
  const [source, text] =
    [
      ["AWS_ENDPOINT_URL_S3", variable("AWS_ENDPOINT_URL_S3")],
      ["AWS_ENDPOINT_URL", variable("AWS_ENDPOINT_URL")],
      ["the profile's endpoint_url", services["s3.endpoint_url"] ?? profile.endpoint_url],
    ].find(([, value]) => value !== undefined) ?? [];
  if (text === undefined) return undefined;
  // The messages do not quote the value, because it may contain a password.
  if (/[@?]/.test(text)) {
    throw invalid(
      `${source} contains credentials or a query`,
      "remove them, and set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
    );
  }
  if (/^https?:\/\//i.test(text) && URL.canParse(text)) return new URL(text);
  throw invalid(`${source} is not an HTTP URL`, "write it like https://s3.example.com:9000");
}

async function readCaBundle(path: string | undefined): Promise<string | undefined> {
  if (path === undefined) return undefined;
  const hint = "AWS_CA_BUNDLE or the profile's ca_bundle must name a PEM file of at most 1 MiB";
  let text: string | undefined;
  try {
    const bytes = await readSmallFile(systemDisk, path);
    text = bytes && decodeTextFile(bytes, path);
  } catch (error) {
    throw invalid(errorText(error), hint);
  }
  if (text?.includes("-----BEGIN ")) return text;
  throw invalid(`${path} ${text === undefined ? "cannot be read" : "has no certificate"}`, hint);
}

function invalid(cause: string, hint?: string): OperationError {
  return new OperationError(`cannot use S3: ${cause}`, hint);
}
