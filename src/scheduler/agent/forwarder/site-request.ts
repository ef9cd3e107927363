// Rewrites the heads of one exchange with a site, as RFC 9110, section 7.6, asks of a proxy.
//
// The headers that describe a connection or the framing are never copied. They are written anew
// from what `MessageReader` understood, so the next hop cannot understand something else.

import type { Site } from "../../shared/model/site.ts";
import type { BackendPool, InstanceRef } from "./backend-pool.ts";
import { maxHeldResponseBytes } from "./held-response.ts";
import { type Head, headerOf, safeMethods, withHeader } from "./message-reader.ts";
import { type Failure, failures } from "./request-failures.ts";
import type { RequestRecorder } from "./request-recorder.ts";
import type { RequestTrace } from "./request-trace.ts";
import type { Answer, SiteRules, Visitor } from "./site-rules.ts";
import { maxSpooledBytes, type Spool } from "./spool.ts";
import type { Session, StickySessions } from "./sticky-sessions.ts";
import type { Wait } from "./waits.ts";

export interface ServedSite {
  readonly pool: BackendPool;
  /** The Caddys that have `rules.remoteCopy`. Each serves its copy NAME as the host NAME.invalid. */
  readonly copies: BackendPool;
  readonly sessions: StickySessions | undefined;
  readonly rules: SiteRules | undefined;
  readonly settings: Site;
  readonly recorder: RequestRecorder | undefined;
}

export interface Routing {
  readonly destination: SiteRequest | Answer | Failure;
  readonly trace?: RequestTrace | undefined;
}

interface ResponseState {
  readonly keepsOpen: boolean;
  /** Whether the instance has yet to receive the end of the request. */
  readonly isEarly: boolean;
  /** The bytes that have arrived after the head. */
  readonly rest: Buffer;
  /** True if the remainder of a held body has arrived since. */
  readonly isComplete?: boolean;
}

/** CGI and WSGI servers read other separators in a name as hyphens, hence the dots. */
const droppedFromRequests =
  /^(?:(?:host|connection|content.length|transfer.encoding|keep-alive|proxy(?:-connection)?|te|upgrade|expect|forwarded|(?:x.real|x.client|true.client).ip):|(?:x|portal).forwarded[\W_])/i;
const droppedFromResponses =
  /^(?:(?:connection|content-length|transfer-encoding|keep-alive|upgrade|portal-(?:compress|early)):|portal-files)/i;
const scriptPath = /^[^?]*\.(?:m?js|css|wasm)(?:\?|$)/;
const assetPath = /^[^?]*\.(?:m?js|css|wasm|woff2?|[ot]tf|svg|png|jpe?g|gif|webp|avif)(?:\?|$)/i;
const textType = /^text\/|javascript|json|[/+]xml|\/wasm/;
const minCompressedBytes = 512;

/**
 * Decides where a request goes. `peerAddress` is undefined for a request from Caddy, whose
 * forwarding headers are trusted.
 */
export function routeRequest(
  request: Head,
  site: ServedSite | undefined,
  peerAddress?: string,
): Routing {
  const failure = checkRequest(request);
  if (!site) return { destination: failure ?? failures.noSite };
  const isFromCaddy = peerAddress === undefined;
  const peer = {
    address: peerAddress ?? headerOf(request, "x-forwarded-for"),
    scheme: (isFromCaddy && headerOf(request, "x-forwarded-proto")) || "http",
  };
  const claim = (name: string) =>
    headerOf(request, `${isFromCaddy ? "portal" : "x"}-forwarded-${name}`);
  const visitor = site.rules?.visitor(peer, claim("for"), claim("proto")) ?? peer;
  const trace = site.recorder?.begin(request, visitor.address);
  if (failure) return { destination: failure, trace };
  const answer = site.rules?.answer(headerOf(request, "host"), request.target, visitor.scheme);
  const copy = answer?.headers["Portal-Files"];
  if (!copy || !site.rules?.remoteCopy)
    return { destination: answer ?? new SiteRequest(request, site, visitor, isFromCaddy), trace };
  const copies = { ...site, pool: site.copies, sessions: undefined };
  const fetch = withHeader(request, "host", `${copy}.invalid`);
  return { destination: new SiteRequest(fetch, copies, visitor, isFromCaddy), trace };
}

function checkRequest({ method, target, isHttp11, fields }: Head): Failure | undefined {
  const hosts = fields.filter(({ name }) => name === "host").length;
  if (hosts > 1 || (hosts === 0 && isHttp11)) return failures.invalidHost;
  return target[0] !== "/" || method === "CONNECT" ? failures.invalidTarget : undefined;
}

export class SiteRequest {
  readonly pool: BackendPool;
  readonly settings: Site;
  readonly session: Session | undefined;
  /** The protocol to which the instance may switch, or "". */
  readonly upgrade: string;
  /** How the request waits for its body, or undefined if it goes to an instance at once. */
  hold: Wait | undefined;
  readonly expectsContinue: boolean;
  /** The instance of another generation that is being asked for a missing file. */
  probe: InstanceRef | undefined;
  #laterProbes: InstanceRef[] | undefined;
  #firstStatus = 0;
  readonly #request: Head;
  readonly #visitor: Visitor;
  readonly #isFromCaddy: boolean;
  readonly #mayCompress: boolean;
  #cookie: string | undefined;
  #addsChunks = false;

  constructor(request: Head, site: ServedSite, visitor: Visitor, isFromCaddy: boolean) {
    this.pool = site.pool;
    this.settings = site.settings;
    this.session = site.sessions?.sessionOf(visitor.address, headerOf(request, "cookie"));
    this.upgrade = upgradeOf(request);
    this.hold = holdOf(request, site);
    this.expectsContinue =
      !!request.length && request.isHttp11 && /^100-continue$/i.test(headerOf(request, "expect"));
    this.#request = request;
    this.#visitor = visitor;
    this.#isFromCaddy = isFromCaddy;
    this.#mayCompress = isFromCaddy && site.rules?.compresses === true;
  }

  /** Ends the short wait for a chunked body. Resolves to true if the request must wait for all of it. */
  async extendHold(): Promise<boolean> {
    this.hold = "rest";
    await this.pool.learnTraits(headerOf(this.#request, "host"));
    if (!this.pool.needsLength) this.hold = "stream";
    return this.hold === "rest";
  }

  /** Returns the head for the instance. */
  requestHead(length = this.#request.length): string {
    const request = this.#request;
    const { method, target } = request;
    const { address, scheme } = this.#visitor;
    // HTTP/1.0 does not require a Host header.
    const host = headerOf(request, "host");
    let text = `${method} ${target} HTTP/1.1\r\nHost: ${host || "localhost"}\r\n`;
    text += endToEndLines(request, droppedFromRequests);
    text += `X-Forwarded-For: ${address}\r\nX-Real-IP: ${address}\r\nX-Forwarded-Proto: ${scheme}\r\n`;
    if (host) text += `X-Forwarded-Host: ${host}\r\n`;
    if (this.expectsContinue && !this.hold) text += "Expect: 100-continue\r\n";
    if (this.upgrade) text += upgradeLines(this.upgrade);
    // Some servers refuse a POST without a length.
    return `${text}${lengthLine(length ?? (safeMethods.has(method) ? undefined : 0))}\r\n`;
  }

  /** Keeps the visitor's session on the instance that was chosen for this request. */
  pin(instance: InstanceRef): void {
    if (!this.probe) this.#cookie = this.session?.pin(instance);
  }

  /**
   * Whether the response is discarded and the request is sent again. During an update, a page from
   * either version must find its assets. A request for a missing one therefore goes to the other
   * generations, and the last one's response stands if it confirms the first. Otherwise that
   * generation may be broken, and the request is sent as usual once more.
   */
  looksElsewhere(response: Head, instance: InstanceRef): boolean {
    const { status } = response;
    const isMissing = this.#isMissing(response);
    if (this.probe) {
      const isFound = !isMissing && (status < 300 || status === 304);
      this.probe = isFound ? undefined : this.#laterProbes?.shift();
      return !isFound && (this.probe !== undefined || status !== this.#firstStatus);
    }
    if (!isMissing || this.#laterProbes) return false;
    this.#firstStatus = status;
    this.#laterProbes = this.pool.otherGenerations(instance);
    this.probeNext();
    return this.probe !== undefined;
  }

  probeNext(): void {
    this.probe = this.#laterProbes?.shift();
  }

  /** A single-page app answers a request for a missing script with its page instead of with 404. */
  #isMissing(response: Head): boolean {
    const { target } = this.#request;
    if (response.status !== 200) return response.status === 404 && assetPath.test(target);
    const isScript = scriptPath.test(target);
    return isScript && /^text\/html/i.test(headerOf(response, "content-type"));
  }

  /** Returns the head of an informational response, which an HTTP/1.0 client does not get. */
  interimHead(response: Head): string {
    return this.#request.isHttp11 ? `${relayedLines(response)}\r\n` : "";
  }

  /** Whether the response would be compressed if it were complete. See held-response.ts. */
  holdsResponse(response: Head, length: number | "chunked", { rest }: ResponseState): boolean {
    if (!this.#mayCompress || length === "chunked" || rest.length >= length) return false;
    if (response.status !== 200 || length < minCompressedBytes || length > maxHeldResponseBytes)
      return false;
    return (
      textType.test(headerOf(response, "content-type")) &&
      headerOf(response, "content-encoding") === "" &&
      headerOf(this.#request, "accept-encoding").includes("gzip")
    );
  }

  /** Returns the head for the client. `length` is Infinity if the body ends with the connection. */
  responseHead(response: Head, length: number | "chunked", state: ResponseState): string {
    const { keepsOpen, isEarly } = state;
    const { isHttp11 } = this.#request;
    let text = relayedLines(response);
    if (response.status === 101) return `${text}${upgradeLines(this.upgrade)}\r\n`;
    if (!headerOf(response, "date")) text += `Date: ${new Date().toUTCString()}\r\n`;
    // A cookie would keep shared caches from storing the response.
    if (this.#cookie && !/public|s-maxage|max-age=[1-9]/i.test(headerOf(response, "cache-control")))
      text += `Set-Cookie: ${this.#cookie}${this.#visitor.scheme === "https" ? "; Secure" : ""}\r\n`;
    if (this.#mayCompress) text += compressLine(length, state);
    if (this.#isFromCaddy && isEarly && response.status < 400) text += "Portal-Early: 1\r\n";
    // With chunks, the client can tell a complete body from a truncated one.
    this.#addsChunks = isHttp11 && length === Infinity;
    if (typeof response.length === "number") text += lengthLine(response.length);
    else if (isHttp11 && length !== 0) text += lengthLine("chunked");
    return `${text}${connectionLine(this.#request, keepsOpen)}\r\n`;
  }

  /** Passes a part of the response's body to the client. Undefined stands for a clean close. */
  relay(part: Buffer | string | undefined, toClient: Spool): void {
    if (this.#addsChunks) toClient.push(`${(part?.length ?? 0).toString(16)}\r\n`);
    if (part && (typeof part !== "string" || this.#request.isHttp11)) toClient.push(part);
    if (this.#addsChunks) toClient.push("\r\n");
  }
}

/** Whether a line of a chunked request is a trailer that the instance must not see. */
export function isDroppedTrailer(part: Buffer | string): boolean {
  return typeof part === "string" && droppedFromRequests.test(part);
}

/**
 * A held body keeps a slow client from occupying the app, and lets a chunked one arrive with its
 * length. No header says whether a chunked body is an upload or a stream that needs responses in
 * between. Unless the site's setting or its kind of server decides, it is therefore held only for a
 * short time.
 */
function holdOf(request: Head, { settings, pool }: ServedSite): Wait | undefined {
  const { streamRequests } = settings;
  const { length } = request;
  if (!length || streamRequests) return undefined;
  if (length !== "chunked" && length > maxSpooledBytes) return undefined;
  if (streamRequests === false) return "rest";
  if (length !== "chunked") return "upload";
  if (pool.needsLength) return "rest";
  // A body with a length cannot have trailers.
  return headerOf(request, "trailer") ? undefined : "stream";
}

/** A tunnel must not carry further requests, as h2c does, because those could forge headers. */
function upgradeOf(request: Head): string {
  if (request.length || !request.options?.has("upgrade")) return "";
  const protocol = headerOf(request, "upgrade");
  return /^(?!h2|http|spdy|tls)[\w./-]+$/i.test(protocol) ? protocol : "";
}

function upgradeLines(protocol: string): string {
  return `Connection: Upgrade\r\nUpgrade: ${protocol}\r\n`;
}

export function refusal({ status, text }: Failure): Answer {
  const headers = { "Content-Type": "text/plain", "Cache-Control": "no-store" };
  return { status, headers, body: `${text}\n` };
}

export function answerBytes(answer: Answer, request: Head | undefined, keepsOpen: boolean): Buffer {
  const body = Buffer.from(answer.body ?? "");
  let text = `HTTP/1.1 ${answer.status} \r\n`;
  for (const [name, value] of Object.entries(answer.headers)) text += `${name}: ${value}\r\n`;
  text += `${lengthLine(body.length)}${connectionLine(request, keepsOpen)}\r\n`;
  return Buffer.concat([
    Buffer.from(text, "latin1"),
    ...(request?.method === "HEAD" ? [] : [body]),
  ]);
}

function relayedLines(response: Head): string {
  return `HTTP/1.1${response.startLine.slice(8)}${endToEndLines(response, droppedFromResponses)}`;
}

function endToEndLines({ fields, options }: Head, dropped: RegExp): string {
  let text = "";
  for (const { name, line } of fields) if (!dropped.test(line) && !options?.has(name)) text += line;
  return text;
}

function lengthLine(length: Head["length"]): string {
  if (length === undefined) return "";
  return length === "chunked" ? "Transfer-Encoding: chunked\r\n" : `Content-Length: ${length}\r\n`;
}

function connectionLine(request: Head | undefined, keepsOpen: boolean): string {
  if (!keepsOpen) return "Connection: close\r\n";
  return request?.isHttp11 ? "" : "Connection: keep-alive\r\n";
}

/** Asks Caddy to compress the body. front-door/rule-routes.ts explains the two values. */
function compressLine(length: number | "chunked", { rest, isComplete }: ResponseState): string {
  const bytes = completeBytes(length, rest);
  if (bytes < minCompressedBytes) return "";
  return isComplete || rest.length >= bytes
    ? "Portal-Compress: 1\r\n"
    : "Portal-Compress: <partial>\r\n";
}

/** Returns the size of a body, or 0 if it may be a stream. Caddy 2.6 does not flush its encoder. */
function completeBytes(length: number | "chunked", rest: Buffer): number {
  if (length !== "chunked") return length === Infinity ? 0 : length;
  return rest.subarray(-7).toString("latin1") === "\r\n0\r\n\r\n" ? rest.length : 0;
}
