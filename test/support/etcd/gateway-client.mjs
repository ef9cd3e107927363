// A JSON gateway client on plain node:http, which sends headers and bodies exactly as a case
// specifies. It also makes two servers' responses comparable by masking ids, ports, terms and
// sizes.
import { request as httpRequest } from "node:http";

const replyMs = 5000;

/**
 * Sends a request and resolves to { status, headers, text, ended }. With `lines`, it resolves as
 * soon as that many lines have arrived.
 */
export function sendRequest(endpoint, { method = "POST", path, headers = {}, body = "", lines }) {
  const [host, port] = endpoint.split(":");
  return new Promise((resolve, reject) => {
    const bytes = Buffer.isBuffer(body) ? body : Buffer.from(body);
    const all = { "content-length": bytes.length, ...headers };
    const request = httpRequest({ host, port, method, path, headers: all, agent: false });
    const chunks = [];
    let reply;
    const finish = (ended) => {
      clearTimeout(timer);
      request.destroy();
      const text = Buffer.concat(chunks).toString();
      resolve({ status: reply?.statusCode, headers: reply?.headers ?? {}, text, ended });
    };
    const timer = setTimeout(() => finish(false), replyMs);
    request.on("error", (error) => {
      if (reply === undefined) {
        clearTimeout(timer);
        reject(error);
      }
    });
    request.on("response", (incoming) => {
      reply = incoming;
      incoming.on("data", (chunk) => {
        chunks.push(chunk);
        if (lines === undefined) return;
        const seen = Buffer.concat(chunks).toString().split("\n").length - 1;
        if (seen >= lines) finish(false);
      });
      incoming.on("end", () => finish(true));
      incoming.on("error", () => {});
    });
    request.end(bytes);
  });
}

const comparedHeaders = [
  "content-type",
  "grpc-metadata-content-type",
  "www-authenticate",
  "allow",
  "access-control-allow-origin",
  "access-control-allow-methods",
  "access-control-allow-headers",
  "x-content-type-options",
];

const maskedNames = new Set(
  "cluster_id member_id raft_term raftTerm raftIndex raftAppliedIndex dbSize dbSizeInUse leader token".split(
    " ",
  ),
);

/** Formats a response as the text to compare. `also` lists extra fields whose values are masked. */
export function comparable(
  { status, headers, text, ended },
  { also = [], anyText = false, anyOrder = false } = {},
) {
  const masked = new Set([...maskedNames, ...also]);
  const shown = comparedHeaders.filter((name) => headers[name] !== undefined);
  const head = shown.map((name) => `${name}: ${headers[name]}`);
  if (/"result"/.test(text)) head.push(`transfer-encoding: ${headers["transfer-encoding"]}`);
  const lines = text.split("\n").map((line) => {
    const value = parse(line);
    if (value === undefined) return line.replaceAll("\u00a0", " ");
    return JSON.stringify(mask(value, masked, anyText));
  });
  if (anyOrder) lines.sort();
  return [String(status), ...head, ended ? "(ended)" : "(open)", ...lines].join("\n");
}

function parse(text) {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Masks the fields in `names`, and sorts object keys because their order is not significant. */
function mask(value, names, anyText) {
  if (typeof value === "string") return maskText(value);
  if (Array.isArray(value)) return value.map((one) => mask(one, names, anyText));
  if (value === null || typeof value !== "object") return value;
  const entries = Object.keys(value)
    .sort()
    .map((name) => {
      const inner = value[name];
      if (names.has(name)) return [name, "*"];
      if (name === "message" && anyText) return [name, "*"];
      return [name, mask(inner, names, anyText)];
    });
  return Object.fromEntries(entries);
}

function maskText(text) {
  return text
    .replaceAll("\u00a0", " ")
    .replaceAll(/127\.0\.0\.1:\d+/g, "HOST")
    .replaceAll(/^\d{15,20}$/g, "*");
}
