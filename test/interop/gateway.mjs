// Compares Portal's JSON gateway with etcd's. Each case is sent to both servers. The status,
// headers and body must be identical, apart from ids, ports and sizes. A last check downloads a
// snapshot through the gateway.
import { setTimeout as sleep } from "node:timers/promises";
import { startEtcd, startPortal } from "../support/servers.mjs";
import { binary } from "./binaries.mjs";
import { cases } from "./support/gateway-cases.mjs";
import { comparable, sendRequest } from "./support/gateway-client.mjs";
import { Suite } from "./support/suite.mjs";

const suite = new Suite("gateway");
const [etcd, portal] = await Promise.all([startEtcd({ binary: binary("etcd") }), startPortal()]);
const sides = [
  { endpoint: etcd.endpoint, saved: {} },
  { endpoint: portal.endpoint, saved: {} },
];
const only = process.argv[2];

for (const [index, [path, body, options = {}]] of cases.entries()) {
  const name = `${index} ${options.method ?? "POST"} ${path} ${options.name ?? shorten(body)}`;
  await suite.test(name, async () => {
    if (options.pauseMs) await sleep(options.pauseMs);
    const [expected, seen] = await Promise.all(
      sides.map((side) => sendToSide(side, path, body, options)),
    );
    if (only !== undefined && name.includes(only)) console.log(`${name}\n${seen}\n`);
    // etcd keeps a watch stream open even when it has no watchers and can receive no more requests.
    // Portal ends it.
    const wanted = options.endsInPortal ? expected.replace("(open)", "(ended)") : expected;
    if (seen !== wanted) throw difference(wanted, seen);
  });
}

await suite.test(
  "streams a snapshot as JSON lines that form a complete database file",
  async () => {
    const { status, text } = await sendRequest(portal.endpoint, {
      path: "/v3/maintenance/snapshot",
      body: "{}",
    });
    const parts = text
      .trim()
      .split("\n")
      .map((line) => JSON.parse(line).result);
    const bytes = Buffer.concat(parts.map(({ blob }) => Buffer.from(blob ?? "", "base64")));
    if (
      status !== 200 ||
      bytes.readUInt32LE(16) !== 0xed0cdaed ||
      (bytes.length - 32) % 4096 !== 0
    ) {
      throw new Error(`status ${status}, ${bytes.length} bytes`);
    }
  },
);

await Promise.all([etcd.stop(), portal.stop()]);
suite.finish();

async function sendToSide({ endpoint, saved }, path, body, options) {
  const content = typeof body === "function" ? body(saved) : body;
  const text = typeof content === "string" ? content : JSON.stringify(content);
  const headers = { ...options.headers };
  if (options.token) headers[options.token] = saved.token;
  const reply = await sendRequest(endpoint, { ...options, path, body: text, headers });
  if (options.keep) saved[options.keep] = JSON.parse(reply.text)[options.keep];
  return comparable(reply, options);
}

function shorten(body) {
  if (typeof body === "function") return "(built from an earlier response)";
  const text = typeof body === "string" ? body : JSON.stringify(body);
  return text.length > 90 ? `${text.slice(0, 90)}...` : text;
}

function difference(expected, seen) {
  const indent = (text) => text.replaceAll("\n", "\n          ");
  const error = new Error("the responses differ");
  error.stack = `  etcd:   ${indent(expected)}\n  Portal: ${indent(seen)}`;
  return error;
}
