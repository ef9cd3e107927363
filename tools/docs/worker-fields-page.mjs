// Generates docs/reference/worker-fields.md from the validator of a worker.
import { createRequestSchema } from "../../dist/src/scheduler/commands/api/worker-requests.js";
import { localArtifactSchema } from "../../dist/src/scheduler/shared/model/artifact.js";
import { checkSchema } from "../../dist/src/scheduler/shared/model/supervision.js";
import { prose } from "./markdown.mjs";
import { fieldsOf, fieldTable, inputSchema, missingDescriptions } from "./schema-fields.mjs";

const introduction = `These are the fields of [a worker file](worker-file.md) and of a worker in [the REST API](rest.md). A process in \`portal.yaml\`
takes [most of them](portal-yaml.md#keys-of-a-process). In all three, a field that ends in \`Ms\` is a number of milliseconds, and a size is a number of bytes. A required
field is needed only if its parent is present.`;

/** The pages that explain the behaviour behind a field. */
export const links = {
  kind: "../apps/jobs.md#run-once",
  "run.cluster": "processes.md#node-clusters-and-ipc",
  "run.module": "processes.md#threads",
  schedule: "../apps/jobs.md",
  configuration: "../apps/workers.md#write-a-worker-in-node",
  artifact: "deployed-code.md",
  keep: "../apps/data.md",
  discard: "kept-data.md#other-written-files",
  assets: "sites.md#scripts-of-the-previous-version",
  buildCommand: "../apps/deploy.md#build-and-migrate",
  releaseCommand: "../apps/deploy.md#build-and-migrate",
  backupCommand: "server-backups.md#dumps-into-kept-data",
  dumpCommand: "../apps/data.md#other-databases",
  user: "agents.md#an-agent-under-systemd",
  ports: "worker-file.md#variables",
  expose: "stable-address.md",
  site: "../apps/domains.md",
  "site.static": "../apps/domains.md#static-files",
  "site.responseTimeoutMs": "sites.md#slow-and-failing-instances",
  "site.streamRequests": "sites.md#slow-clients",
  publish: "stable-address.md#publish-instances",
  ipc: "processes.md#node-clusters-and-ipc",
  resources: "servers.md#when-memory-runs-out",
  dependsOn: "updates.md#dependencies",
  "checks.ready": "worker-status.md#the-default-check",
  "probe.message": "worker-file.md#variables",
  restart: "worker-status.md#failures",
  stop: "processes.md#how-processes-are-stopped",
  update: "updates.md#rolling-updates",
  logs: "../apps/logs.md",
  whenCutOff: "agents.md#when-an-agent-stops",
  processes: "worker-file.md#processes",
};

export function blocks() {
  // The three checks share one table, and a process repeats the fields of a worker.
  const fields = allFields().filter(({ path }) => !/^(checks\.\w+|processes)\./.test(path));
  const inside = (parent) => fields.filter(({ path }) => path.startsWith(`${parent.path}.`));
  const top = fields.filter(({ path }) => !path.includes("."));
  const groups = top.filter((field) => inside(field).length > 0);
  return [
    "# Worker fields",
    introduction,
    `These fields have their own sections: ${groups.map(({ path }) => `[\`${path}\`](#${path.toLowerCase()})`).join(", ")}.`,
    fieldTable(
      top.filter((field) => !groups.includes(field)),
      links,
    ),
    ...groups.flatMap((group) => section(group, inside(group))),
  ];
}

export function problems() {
  return missingDescriptions(allFields(), "a worker");
}

function section({ path, schema }, fields) {
  const more = links[path] ? ` See [the details](${links[path]}).` : "";
  const blocks = [`## ${path}`, prose(schema.description ?? "") + more, fieldTable(fields, links)];
  if (path !== "checks") return blocks;
  return [
    ...blocks,
    "Each check has these fields:",
    fieldTable(fieldsOf(inputSchema(checkSchema)), links),
  ];
}

function allFields() {
  const { properties } = inputSchema(createRequestSchema);
  const { description, ...stored } = properties.artifact;
  const artifact = {
    description,
    anyOf: [stored, inputSchema(localArtifactSchema.shape.artifact)],
  };
  return fieldsOf({ properties: { ...properties, artifact }, required: ["name"] });
}
