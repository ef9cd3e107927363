// Generates the API reference from the built declarations, which are what the package publishes.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { entries } from "../../test/released/exports.mjs";
import { withSlashes } from "../platform.mjs";
import { root } from "../support.mjs";
import { entryBlocks } from "./api/entry-blocks.mjs";
import { missingDescriptions } from "./api/missing-descriptions.mjs";
import { readApi } from "./api/read-api.mjs";
import { placeOf, topics } from "./api/topics.mjs";
import { code, table } from "./markdown.mjs";

/** The entry points, the names to start with, and the guide. */
const guides = [
  ["`portal-kv`", "`Client`, `Portal`, `NativeClient`", "[The Node client](../store/node.md)"],
  [
    "`portal-kv/worker`",
    "`worker`",
    "[Workers in Node](../apps/workers.md#write-a-worker-in-node)",
  ],
  ["`portal-kv/frames`", "`listenFrames`", "[The tutorial](../internals/tutorial.md)"],
  ["`portal-kv/grpc`", "`GrpcServer`, `Channel`, `loadProto`", "[gRPC](../libraries/grpc.md)"],
  [
    "`portal-kv/grpc-js`",
    "The API of `@grpc/grpc-js`",
    "[Migrating from grpc-js](../libraries/grpc-js.md)",
  ],
  [
    "`portal-kv/grpc-js/register`",
    "No exports. Loading it replaces `@grpc/grpc-js`",
    "[Migrating from grpc-js](../libraries/grpc-js.md)",
  ],
  ["`portal-kv/micro`", "`defineService`, `createClient`", "[Services](../libraries/toolkit.md)"],
  ["`portal-kv/groupcache`", "`GroupCache`", "[The distributed cache](../libraries/cache.md)"],
  [
    "`portal-kv/keyv`, `/unstorage`, `/express-session`, `/express-rate-limit`",
    "`KeyvPortal`, `portalDriver`, `createSessionStore`, `PortalRateLimitStore`",
    "[Adapters](../store/frameworks.md)",
  ],
];
const sections = [
  "Classes, functions and constants",
  "Options and types",
  "For libraries",
  "Unexported types",
];
const generatedNote =
  "The messages are generated from `.proto` files, and [the native protocol](../native-protocol.md) explains their use. `Native` exports only types, so write an enum value as its number.";

const libraryNames = new Map(entries.map(({ name, types }) => [name, libraryNamesOf(types)]));
const items = arrange(readApi(entries));
const itemsById = new Map(items.map((item) => [item.id, item]));

export function blocks() {
  return [
    "# API reference",
    "These pages describe every export of the package, with its methods, options and fields. Your editor shows the same descriptions.",
    table(["Entry point", "Start with", "Guide"], guides),
    "A name that ends in `Ms` is in milliseconds, and a size is in bytes. A `?` marks an optional field, and a boolean option is off unless its description says otherwise. A type also has the members of the types that it extends. A deprecated name keeps working, and its entry names the replacement.",
    "## Topics",
    table(
      ["Page", sections[0]],
      topics.map(({ page, title }) => [
        `[${title}](api/${page}.md)`,
        indexOf(itemsIn(page, 0), `api/${page}.md`) || "Types only",
      ]),
    ),
    "## As a website",
    "To read the reference as a searchable website, run `npm run docs:api` in a clone and open `dist/api/index.html`. [A release](../internals/releases.md) contains the same site as `portal-api-VERSION.tar.gz`.",
  ];
}

export function subpages() {
  return Object.fromEntries(topics.map((topic) => [topic.page, topicBlocks(topic)]));
}

export function problems() {
  return missingDescriptions(items).map(
    ({ file, name }) => `${name} in src/${sourceOf(file)}.ts has no doc comment. Add one.`,
  );
}

function topicBlocks({ page, title }) {
  const linkTo = ({ id }) => {
    const item = itemsById.get(id);
    return item && `${item.page === page ? "" : `${item.page}.md`}#${item.anchor}`;
  };
  const filled = sections
    .map((heading, section) => [heading, itemsIn(page, section)])
    .filter(([, listed]) => listed.length > 0);
  return [
    `# API: ${title}`,
    "This page is part of [the API reference](../api.md). Names that end in `Ms` are in milliseconds.",
    ...(items.some((item) => item.page === page && item.isGenerated) ? [generatedNote] : []),
    table(
      ["Section", "Entries"],
      filled.map(([heading, listed]) => [heading, indexOf(listed, "")]),
    ),
    ...filled.flatMap(([heading, listed]) => [
      `## ${heading}`,
      ...listed.flatMap((item) => entryBlocks(item, linkTo)),
    ]),
  ];
}

function itemsIn(page, section) {
  return items.filter((item) => item.page === page && item.section === section);
}

function indexOf(listed, file) {
  return listed.map(({ name, anchor }) => `[${code(name)}](${file}#${anchor})`).join(", ");
}

/** Sorts the items, and gives each its page, its section and the anchor that GitHub will generate. */
function arrange(found) {
  const keyOf = ({ section, rank, file, name }) => `${section} ${rank} ${sourceOf(file)} ${name}`;
  const counts = new Map();
  return found
    .map((item) => ({ ...item, ...placeOf(sourceOf(item.file)), section: sectionOf(item) }))
    .sort((a, b) => (keyOf(a) < keyOf(b) ? -1 : 1))
    .map((item) => {
      const slug = item.name.toLowerCase().replace(/\W/g, "");
      const earlier = counts.get(`${item.page}#${slug}`) ?? 0;
      counts.set(`${item.page}#${slug}`, earlier + 1);
      return { ...item, anchor: earlier > 0 ? `${slug}-${earlier}` : slug };
    });
}

/** Returns an index into `sections`. */
function sectionOf({ exports, isValue, isGenerated }) {
  const isForLibraries = ({ entryPoint, name }) =>
    libraryNames.get(entryPoint).has(name) || name.startsWith("experimental.");
  if (exports.length === 0) return 3;
  if (exports.every(isForLibraries)) return 2;
  return isValue && !isGenerated ? 0 : 1;
}

/** An entry point's source lists the exports for libraries last, below a comment. See STYLE.md. */
function libraryNamesOf(types) {
  const source = readFileSync(join(root, "src", `${sourceOf(types)}.ts`), "utf8");
  const [, below = ""] = source.split(/^\/\/ (?:Exports for|For) libraries.*/m);
  return new Set(below.match(/\w+(?=,| \})/g));
}

/** Returns the path below src/, without its extension, from which a declaration file was built. */
function sourceOf(file) {
  return withSlashes(file).replace(/.*\/dist\/src\/|\.d\.ts$/g, "");
}
