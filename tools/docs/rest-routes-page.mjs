// Generates docs/reference/rest-routes.md from Transfer's OpenAPI document.
import fastify from "fastify";
import { transferRoutes } from "../../dist/src/scheduler/transfer/rest/routes.js";
import { code, prose, sentence, table } from "./markdown.mjs";
import { fieldsOf, fieldTable, missingDescriptions } from "./schema-fields.mjs";

const introduction = `These are the routes of [the REST API](rest.md). In a path, \`{name}\` is the name of a worker, app or agent, and \`{slot}\` identifies an
instance, such as \`0\`. A response type such as \`Worker\` is a schema in \`GET /openapi.json\`, which lists its fields.`;

const { paths, components } = await readDocument();
const routes = Object.entries(paths)
  .sort(([a], [b]) => (a < b ? -1 : 1))
  .flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, route]) => ({
      ...route,
      name: `${method.toUpperCase()} ${path}`,
    })),
  );

export function blocks() {
  const rows = routes.map((route) => {
    const anchor = route.name.toLowerCase().replace(/[/{}]/g, "").replace(" ", "-");
    const name =
      detailsOf(route).length > 0 ? `[${code(route.name)}](#${anchor})` : code(route.name);
    return [name, prose(route.summary ?? ""), responseOf(route)];
  });
  const sections = routes.flatMap((route) => {
    const details = detailsOf(route);
    return details.length > 0 ? [`## ${route.name}`, ...details] : [];
  });
  return ["# REST routes", introduction, table(["Route", "Action", "Response"], rows), ...sections];
}

export function problems() {
  return routes.flatMap((route) => [
    ...(route.summary ? [] : [`${route.name} has no summary. Add one.`]),
    ...missingDescriptions([...queryOf(route), ...bodyOf(route).fields], route.name),
  ]);
}

async function readDocument() {
  const server = fastify();
  // Serving the document needs no store.
  await server.register(transferRoutes, {});
  const reply = await server.inject({ url: "/openapi.json", headers: { host: "127.0.0.1" } });
  await server.close();
  return reply.json();
}

function detailsOf(route) {
  const query = queryOf(route);
  const { isWorker, fields } = bodyOf(route);
  return [
    route.description && sentence(route.description),
    query.length > 0 && fieldTable(query, {}, "Query parameter"),
    isWorker &&
      "The body has [the fields of a worker](worker-fields.md), except `artifact.path` and `artifact.exclude`.",
    fields.length > 0 &&
      fieldTable(
        fields,
        { workers: "worker-fields.md", settings: "worker-fields.md" },
        "Body field",
      ),
  ].filter(Boolean);
}

function queryOf({ parameters = [] }) {
  return parameters
    .filter((parameter) => parameter.in === "query")
    .map(({ name, schema, description, required }) => ({
      path: name,
      schema: { description, ...schema },
      isRequired: required,
    }));
}

/** Omits the fields of a worker, which have their own page. */
function bodyOf({ requestBody }) {
  const schema = requestBody?.content["application/json"].schema ?? {};
  const fields = fieldsOf(components.schemas[componentName(schema)] ?? schema);
  const isWorker = fields.some(({ path }) => path === "run");
  const omitted = isWorker ? components.schemas.CreateRequest.properties : {};
  return { isWorker, fields: fields.filter(({ path }) => !(path.split(".")[0] in omitted)) };
}

function responseOf({ responses }) {
  const statuses = Object.keys(responses).filter((status) => status.startsWith("2"));
  const bodies = Object.entries(responses[statuses[0]].content ?? {}).map(([type, { schema }]) =>
    schema.properties
      ? `{ ${Object.keys(schema.properties).join(", ")} }`
      : (componentName(schema) ?? type),
  );
  return [statuses.join(" or "), ...bodies.map(code)].join(" ");
}

function componentName({ $ref }) {
  return $ref?.split("/").at(-1);
}
