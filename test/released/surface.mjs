// Prints this version's public surface, one item per line: exports and their members, commands and
// flags, REST routes and their fields, and protobuf messages and methods. Every later version must
// print all lines of a recorded release. Run it on a built checkout:
//
//     node test/released/surface.mjs
import { readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import fastify from "fastify";
import protobuf from "protobufjs";
import { Cli } from "../../dist/src/cli/context/command-run.js";
import { mainCommand } from "../../dist/src/cli/main-command.js";
import { runGateway } from "../../dist/src/cli/server/gateway-command.js";
import { runGrpcProxy } from "../../dist/src/cli/server/grpc-proxy-command.js";
import { runServer } from "../../dist/src/cli/server/server-command.js";
import { systemClock } from "../../dist/src/io/time/clock.js";
import { MemoryStore } from "../../dist/src/scheduler/shared/store/testing/memory-store.js";
import { transferRoutes } from "../../dist/src/scheduler/transfer/rest/routes.js";
import { exportLines } from "./exports.mjs";

const parts = [exportLines(), commandLines(), routeLines(), messageLines()];
const lines = new Set((await Promise.all(parts)).flat());
console.log([...lines].sort().join("\n"));

async function commandLines() {
  const silent = { write: () => true };
  const io = { env: {}, environment: {}, stdin: [], stdout: silent, stderr: silent };
  const program = await mainCommand(new Cli(io, []));
  const globalFlags = flagsOf(program);
  const described = (command, path) => {
    const flags = flagsOf(command);
    // Most commands accept all global flags. Print one line for that instead of twenty.
    const takesAll = command !== program && globalFlags.every((flag) => flags.includes(flag));
    return [
      `command ${path}`,
      ...(takesAll ? [`command ${path} (flags of portal)`] : []),
      ...flags
        .filter((flag) => !takesAll || !globalFlags.includes(flag))
        .map((flag) => `command ${path} ${flag}`),
      ...command.commands.flatMap((child) =>
        [child.name(), ...child.aliases()].flatMap((name) => described(child, `${path} ${name}`)),
      ),
    ];
  };
  return [...described(program, "portal"), ...(await serverFlagLines(io))];
}

/** Returns a command's flags in the form "--prefix" or "-w VALUE". */
function flagsOf(command) {
  return command.options.flatMap((option) =>
    [option.long, option.short]
      .filter(Boolean)
      .map((name) => (option.isBoolean() ? name : `${name} VALUE`)),
  );
}

/** Lists the flags of the server commands, which are only available from their help text. */
async function serverFlagLines(io) {
  const helpOf = async (run) => {
    let text = "";
    const write = (part) => {
      text += part;
      return true;
    };
    await run({ ...io, tool: "portal", stdout: { write }, onSignal: () => {} });
    return text;
  };
  const texts = {
    server: await helpOf((dependencies) =>
      runServer("portal", ["--help"], undefined, dependencies),
    ),
    gateway: await helpOf((dependencies) => runGateway(["start", "--help"], dependencies)),
    "grpc-proxy": await helpOf((dependencies) => runGrpcProxy(["start", "--help"], dependencies)),
  };
  return Object.entries(texts).flatMap(([name, text]) =>
    [...text.matchAll(/^ +(--[\w-]+)/gm)].map(([, flag]) => `command portal ${name} ${flag}`),
  );
}

/** Lists the routes and schemas of the OpenAPI document, without starting a cluster. */
async function routeLines() {
  const server = fastify();
  await server.register(transferRoutes, { store: new MemoryStore(systemClock).client() });
  const headers = { host: "127.0.0.1" };
  const { paths, components } = (await server.inject({ url: "/openapi.json", headers })).json();
  await server.close();

  const replies = (responses) =>
    Object.entries(responses).flatMap(([status, reply]) =>
      bodyOf(reply).map((property) => `${status} gives ${property}`),
    );
  const routes = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).flatMap(([method, { parameters = [], requestBody, responses }]) => {
      const call = `route ${method.toUpperCase()} ${path}`;
      return [
        call,
        ...parameters.map(({ name }) => `${call} ?${name}`),
        ...bodyOf(requestBody).map((property) => `${call} takes ${property}`),
        ...replies(responses).map((reply) => `${call} ${reply}`),
      ];
    }),
  );
  const schemas = Object.entries(components.schemas).flatMap(([name, schema]) =>
    propertiesOf(schema).map((property) => `schema ${name} ${property}`),
  );
  return [...routes, ...schemas];
}

function bodyOf({ content = {} } = {}) {
  return Object.values(content).flatMap(({ schema }) => propertiesOf(schema));
}

/**
 * Flattens a JSON schema into lines: "run.command" for a nested property and "kind=job" for an enum
 * value. A reference to a named schema is listed by its name.
 */
function propertiesOf({ $ref, properties = {}, ...schema }, path = "") {
  if ($ref !== undefined) return [`${path} ${$ref.split("/").at(-1)}`.trim()];
  const { items, anyOf = [], oneOf = [], allOf = [], enum: values = [] } = schema;
  return [
    ...values.map((value) => `${path}=${value}`),
    ...[items ?? [], anyOf, oneOf, allOf].flat().flatMap((one) => propertiesOf(one, path)),
    ...Object.entries(properties).flatMap(([name, value]) => {
      const inner = path === "" ? name : `${path}.${name}`;
      return [inner, ...propertiesOf(value, inner)];
    }),
  ];
}

/**
 * Lists protobuf fields, enum values and methods. Field numbers matter on the wire and on disk, and
 * field names matter in JSON.
 */
async function messageLines() {
  const folder = fileURLToPath(new URL("../../proto/", import.meta.url));
  const root = new protobuf.Root();
  root.resolvePath = (_, target) => folder + target.split("/").at(-1);
  const files = readdirSync(folder).filter((name) => name.endsWith(".proto"));
  await root.load(files, { keepCase: true });
  const described = (one) => {
    const name = one.fullName.slice(1);
    const fields = (one.fieldsArray ?? []).map(({ name: field, id, type, repeated, keyType }) => {
      const kind = keyType ? `map<${keyType}, ${type}>` : type;
      return `message ${name} ${field} = ${id} ${repeated ? "repeated " : ""}${kind}`;
    });
    const values = Object.entries(one.values ?? {}).map(
      ([value, number]) => `message ${name} ${value} = ${number}`,
    );
    const calls = (one.methodsArray ?? []).map((method) => {
      const { requestType, responseType, requestStream, responseStream } = method;
      const stream = (isStream) => (isStream ? "stream " : "");
      const [request, response] = [stream(requestStream), stream(responseStream)];
      return `call ${name}/${method.name} (${request}${requestType}) ${response}${responseType}`;
    });
    return [...fields, ...values, ...calls, ...(one.nestedArray ?? []).flatMap(described)];
  };
  return described(root);
}
