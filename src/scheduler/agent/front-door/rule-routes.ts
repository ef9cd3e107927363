// The part of Caddy's configuration that applies the settings of sites. It is the same for all
// sites, so no setting needs a reload. The forwarder (forwarder/site-rules.ts) asks for a feature with
// a response header that visitors never see. A response without one costs four map lookups.
//
//     Portal-Compress: 1           Compress this response. Its body is complete.
//     Portal-Compress: <partial>   The body has a known length, but it may still be cut off.
//     Portal-Early: 1              The app responds while it is still reading the request.
//     Portal-Files: NAME           Answer from this copy of static files (releases/public-files.ts).
//
// A machine that lacks a copy asks the Caddy of another one for the host NAME.invalid.
//
// Before 2.7.6, Caddy ends a response normally when its upstream fails. Only Content-Length then
// reveals the cut, and compression removes that header. A partial body is therefore compressed only
// by a later Caddy. The configuration of 0.4.0 strips and ignores a value that starts with "<".

import { fallbackPath, notFoundPath } from "../../shared/model/site.ts";

/** The release whose configuration is built. An earlier one is built only to recognize it. */
export type Edition = "0.4.0" | "current";

const textTypes = ["text/*", "*javascript*", "*json*", "*/xml*", "*+xml*", "*/wasm"];
// Only a captured name reaches the root, so no header can lead out of the copies.
const copyPattern = "^([0-9a-f]{40})";
const copyName = "{http.regexp.copy.1}";
/**
 * Matches from Caddy 2.8, which added this placeholder. Caddy resumes its saved configuration after
 * an upgrade, so the agent cannot make this decision when it loads one.
 */
const abortsCutResponses = { "{http.request.local}": { pattern: ":", name: "local" } };
/** Caddy would answer these with a part of the 404 page, or with none of it. */
const conditionalHeaders = [
  "Range",
  "If-Match",
  "If-None-Match",
  "If-Modified-Since",
  "If-Unmodified-Since",
];

/** `copies` is the directory of the static files. */
export function ruleRoutes(copies: string, edition: Edition) {
  const serve = { handler: "subroute", routes: fileRoutes(`${copies}/${copyName}`, edition) };
  const isFetch = {
    header_regexp: { Host: { pattern: `${copyPattern}\\.invalid$`, name: "copy" } },
  };
  const isCopy = responseHas("Portal-Files", `${copyPattern}$`, "copy");
  const unmark = headers({ deferred: true, delete: ["Portal-Compress"] });
  return {
    requests: [{ match: [isFetch], handle: [serve] }, claimsRoute()],
    responses: [
      onHeader("Portal-Files", { match: [isCopy], handle: [serve] }, edition),
      onHeader("Portal-Compress", { handle: [unmark, { handler: "copy_response" }] }, edition),
    ],
    // At the start of an HTTP/1.1 response, Go's server discards 256 KiB of the unread request,
    // unless that response closes the connection.
    responseHeaders: {
      require: { headers: { "Portal-Early": [] } },
      set: { Connection: ["close"] },
      delete: ["Portal-Early"],
    },
  };
}

function fileRoutes(root: string, edition: Edition): object[] {
  const files = { handler: "file_server", root };
  const filesOrNext = { ...files, pass_thru: true };
  const rewrite = (uri: string) => ({ handler: "rewrite", uri });
  const isPage = [{ header: { Accept: ["*text/html*"] } }, { path_regexp: { pattern: "/[^.]*$" } }];
  // Caddy 2.6 would serve a file for any method, so that a form or a webhook appears to succeed.
  const refuse = {
    handler: "static_response",
    status_code: 405,
    headers: { Allow: ["GET, HEAD"] },
  };
  const notFound = [
    {
      ...headers({ deferred: true, delete: ["Etag", "Last-Modified", "Accept-Ranges"] }),
      request: { delete: conditionalHeaders },
    },
    rewrite(notFoundPath),
    { ...files, status_code: 404 },
  ];
  return [
    { match: [{ not: [{ method: ["GET", "HEAD"] }] }], handle: [refuse] },
    { handle: [headers({ set: { "Cache-Control": ["no-cache"] } }), ...keepQuery(), filesOrNext] },
    {
      match: isPage,
      handle: [rewrite("{http.request.uri.path}.html"), filesOrNext, rewrite(fallbackPath)],
    },
    { handle: edition === "current" ? [filesOrNext, ...notFound] : [files] },
  ];
}

/** Caddy 2.6 drops the query when it adds a directory's slash, and later versions keep it. */
function keepQuery(): object[] {
  const require = { status_code: [308] };
  const remove = (search_regexp: string) => ({ Location: [{ search_regexp, replace: "" }] });
  const set = { Location: ["{http.response.header.Location}?{http.request.orig_uri.query}"] };
  // The last handler is the first to see the response.
  return [
    headers({ require, set, replace: remove("\\?$") }),
    headers({ require, replace: remove("\\?.*") }),
  ];
}

/** Caddy replaces the client's forwarding headers. This keeps them for sites that trust the client. */
function claimsRoute(): object {
  const names = ["Forwarded-For", "Forwarded-Proto"];
  const copies = names.map((name) => [`Portal-${name}`, [`{http.request.header.X-${name}}`]]);
  const match = names.map((name) => ({ header: { [`X-${name}`]: [] } }));
  return { match, handle: [{ handler: "headers", request: { set: Object.fromEntries(copies) } }] };
}

/** Handles the responses that have `header` with `route`, and compresses the result on request. */
function onHeader(header: string, route: object, edition: Edition): object {
  // Caddy 2.6 keeps a strong ETag, with which a client could resume a compressed download with
  // uncompressed bytes. Later versions add a suffix, which the app would not recognize.
  const Etag = [{ search_regexp: '^"(.*?)(-gzip)?"$', replace: 'W/"$1"' }];
  const weaken = headers({ require: { headers: { "Content-Encoding": [] } }, replace: { Etag } });
  // Caddy 2.6 would also compress a range.
  const match = { status_code: [200], headers: { "Content-Type": textTypes } };
  const not = [
    responseHas("Content-Encoding"),
    responseHas("Cache-Control", "no-transform"),
    // Caddy would report the length of a compressed empty body.
    { method: ["HEAD"] },
    // The clients of an API need its strong ETags for If-Match. Two negations express "and".
    { ...responseHas("Etag", '^"'), not: [{ not: [responseHas("Content-Type", "json")] }] },
  ];
  const handle = [weaken, { handler: "encode", encodings: { gzip: {} }, match }];
  const isComplete = { ...responseHas("Portal-Compress"), not };
  const isSafe = { vars_regexp: abortsCutResponses, not };
  const mayBePartial = edition === "current" && header === "Portal-Compress";
  const compress = { match: mayBePartial ? [isComplete, isSafe] : [isComplete], handle };
  return { match: { headers: { [header]: [] } }, routes: [compress, route] };
}

/** Caddy 2.6 matches a missing header as "<nil>". */
function responseHas(header: string, pattern = "^[^<]", name = header): object {
  return { vars_regexp: { [`{http.reverse_proxy.header.${header}}`]: { pattern, name } } };
}

function headers(response: object): object {
  return { handler: "headers", response };
}
