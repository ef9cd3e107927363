// Generates docs/reference/portal-yaml.md from the validator of portal.yaml.

import { stringify } from "yaml";
import {
  shortForms,
  workerFields,
} from "../../dist/src/scheduler/commands/app-file/file-schema.js";
import { defaultRestart } from "../../dist/src/scheduler/commands/app-file/supervision-defaults.js";
import { processSchema } from "../../dist/src/scheduler/shared/model/worker-spec.js";
import { processKeys, topLevelKeys } from "./app-file-schema.mjs";
import { code, list } from "./markdown.mjs";
import { fieldsOf, fieldTable, inputSchema, missingDescriptions } from "./schema-fields.mjs";
import { links } from "./worker-fields-page.mjs";

const introduction = `\`portal.yaml\` describes one app, and [\`portal deploy\`](../apps/deploy.md) applies it. At the top level and in a process, a key without a
value counts as omitted. Anchors and merge keys (\`<<\`) work. In both places, keys that start with \`x-\` are ignored, so they can hold anchors.`;

const editors = `With the JSON Schema \`portal.schema.json\`, an editor completes keys, shows their descriptions and defaults, and marks unknown keys and wrong
types. It needs yaml-language-server, which Red Hat's YAML extension for VS Code includes.

If the project depends on \`portal-kv\`, start the file with this line. \`portal init\` writes it if the schema is at that path.

\`\`\`yaml
# yaml-language-server: $schema=./node_modules/portal-kv/portal.schema.json
\`\`\`

Otherwise the path differs between machines, so put it into your editor's settings:

\`\`\`json
{ "yaml.schemas": { "/path/to/portal.schema.json": "portal.yaml" } }
\`\`\`

| Installation | The schema |
|---|---|
| A global package | \`portal-kv/portal.schema.json\` in the directory that \`npm root -g\` prints |
| A clone | \`portal.schema.json\` at its top |
| The executable or the Debian package | Is not included. Copy it from the clone that built them |

A deploy checks more than the schema does, such as cron expressions, paths and the rules that involve several keys. The schema also marks a
wrong value that a deploy ignores, such as \`compress: 5\` in an app without a site. It does not describe [worker files](worker-file.md).`;

export function blocks() {
  const top = fieldsOf({ properties: topLevelKeys() });
  const topLinks = top.map(({ path }) => [path, links[workerFields[path] ?? `site.${path}`]]);
  const fields = fieldsOf({ properties: processKeys() });
  const own = fields.filter(
    ({ path }) => path in shortForms || path === "kind" || path === "count",
  );
  const ofAll = new Set(fieldsOf(inputSchema(processSchema)).map(({ path }) => path));
  const others = fields.filter((field) => !own.includes(field)).map(({ path }) => path);
  const names = (isListed) => others.filter(isListed).map(code).join(", ");
  const restart = (process) =>
    code(stringify(defaultRestart(process), { collectionStyle: "flow" }).trim());
  return [
    "# portal.yaml",
    introduction,
    "## Top-level keys",
    fieldTable(top, Object.fromEntries(topLinks), "Key"),
    "## Keys of a process",
    "A process that is only a command line or a list, as in `web: npm start`, stands for its `run`.",
    fieldTable(own, { run: "worker-fields.md#run", schedule: "worker-fields.md#schedule" }, "Key"),
    "The other keys are [fields of a worker](worker-fields.md), some of which the processes [inherit from the main one](worker-file.md#processes).",
    list([
      `Any process can have ${names((path) => ofAll.has(path) && !path.includes("."))}.`,
      `Only the main process can have ${names((path) => !ofAll.has(path))}.`,
    ]),
    "These defaults differ from those of a worker file:",
    list([
      `Without \`restart\`, a schedule gets ${restart({ schedule: true })}, and a site gets ${restart({ site: true })}.`,
      "A `web` process with `expose` is a site, even without domains.",
      "A `web` process that is neither a site nor scheduled gets `ports: [http]`. Unless it has a readiness or startup check, it also gets a startup check of `GET /` with a timeout of one day.",
    ]),
    "## Editors",
    editors,
  ];
}

export function problems() {
  const fields = [
    ...fieldsOf({ properties: topLevelKeys() }),
    ...fieldsOf({ properties: processKeys() }, "processes.NAME."),
  ];
  return missingDescriptions(fields, "portal.yaml");
}
