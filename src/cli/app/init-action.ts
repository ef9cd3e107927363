// Implements `portal init`, which writes portal.yaml from the server's workers of that name, or else
// from the project's files. It changes nothing on the server.

import { existsSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { basename, dirname, resolve } from "node:path";
import { stringify } from "yaml";
import { errorText } from "../../base/error-text.ts";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import { EncodingError } from "../../base/text/decode-text-file.ts";
import { describeWorkers } from "../../scheduler/commands/app-file/adopt-workers.ts";
import { type AppDraft, detectProject } from "../../scheduler/commands/app-file/detect-project.ts";
import { type Fields, ImportError, workerName } from "../../scheduler/commands/import/draft.ts";
import { findWorker } from "../../scheduler/shared/changes/find-worker.ts";
import { hasUrlPassword } from "../../scheduler/shared/model/looks-secret.ts";
import { isPlaceholder } from "../../scheduler/shared/model/processes.ts";
import type { CommandRun } from "../context/command-run.ts";
import { spellQuotedCommands } from "../context/tool-name.ts";
import { withAuthor } from "../worker/scheduler-run.ts";
import { type AppFlags, appFileName, checkAppName, rejectArguments } from "./find-app.ts";

/** The settings in the order of the file, each with its comment. */
const comments = {
  app: "`portal deploy` applies this file. A setting that you remove here is removed from the app.",
  domains: "Each name gets a certificate. Point its DNS records at the server.",
  static: "Caddy serves the files in this directory.",
  fallback: "This file answers for pages that do not exist, as a single-page app needs.",
  streamRequests: "The app gets each request when it is complete, and with its length.",
  keep: "These paths survive deploys.",
  discard: "The app writes these files, and a deploy may drop them.",
  exclude: "These files are not uploaded. Neither are .git and .env.",
  build: "This runs on the server, in each new release.",
  release: "This runs once before new code starts. If it fails, the old code keeps serving.",
  environment:
    "Everyone who reads this file sees these values. Use `portal secrets set` for others.",
  secrets: "A deploy requires these secrets to be set.",
  processes: "`web` must listen on $PORT. Other processes can have a `count` or a `schedule`.",
};

export async function init(
  run: CommandRun,
  words: string[],
  flags: AppFlags & { readonly domain?: readonly string[] },
): Promise<void> {
  rejectArguments(words, "portal init --app shop --domain shop.example.com");
  const { file = appFileName, domain: domains = [] } = flags;
  if (existsSync(file))
    throw new OperationError(`${file} already exists`, "edit it, or move it away to start again");
  const directory = dirname(resolve(file));
  let app = checkAppName(flags.app ?? workerName(basename(directory).replaceAll(".", "-")));
  let isConnected = false;
  const adopted = await withAuthor(run, async ({ store }) => {
    app = flags.app ?? store.app ?? app;
    const record = (await findWorker(store, app))?.record;
    isConnected = true;
    return record && !isPlaceholder(record.spec) ? describeWorkers(store, record) : undefined;
  }).catch((error: unknown) => {
    if (isConnected || !(error instanceof OperationError)) throw error;
    run.cli.note(`Could not ask a server whether it already runs ${app}: ${error.message}`);
    return undefined;
  });
  const { settings, notes, missingStep } = adopted ?? detect(directory, domains);
  const text =
    schemaComment(directory) +
    render({ app, ...settings, ...(domains.length > 0 && { domains }) }) +
    (missingStep ? `\n# ${missingStep}\n# processes:\n#   web: COMMAND\n` : "");
  await writeFile(file, text, { flag: "wx" }).catch((error: unknown) => {
    throw new OperationError(`cannot write ${file}: ${errorText(error)}`);
  });
  const lacksDomain = !adopted && domains.length === 0;
  const all = [
    ...(missingStep ? [`The file cannot be deployed yet. ${missingStep}`] : []),
    ...(lacksDomain ? ["Enter your site's name under `domains`."] : []),
    ...(hasUrlPassword(text)
      ? ["A command contains a password. Move it into a secret before you commit the file."]
      : []),
    ...notes,
  ].map((note) => spellQuotedCommands(note, run.cli.name));
  if (run.isJson) return run.printJson({ app, file, notes: all });
  await run.printText(
    `Wrote ${file} for ${app}, from ${adopted ? "its settings on the server" : "the files here"}.`,
  );
  for (const note of all) await run.printText(`- ${note}`);
  await run.printText(`Check the file, and then run \`${run.cli.name} deploy\`.`);
}

function detect(directory: string, domains: readonly string[]): AppDraft {
  try {
    return detectProject(directory, domains);
  } catch (error) {
    const isOfFile = error instanceof ImportError || error instanceof EncodingError;
    throw isOfFile ? new UsageError(error.message) : error;
  }
}

/** Points editors to the JSON Schema, but only at a path that every checkout of the project has. */
function schemaComment(directory: string): string {
  const path = "./node_modules/portal-kv/portal.schema.json";
  return existsSync(resolve(directory, path)) ? `# yaml-language-server: $schema=${path}\n\n` : "";
}

function render(settings: Fields): string {
  const sections = Object.entries(comments).flatMap(([key, comment]) => {
    const value = settings[key];
    const isEmpty = value !== false && Object.keys(value ?? {}).length === 0;
    if (isEmpty) return key === "domains" ? `# ${comment}\n# domains: [example.com]\n` : [];
    const options = { lineWidth: 0, flowCollectionPadding: false, aliasDuplicateObjects: false };
    const list = Array.isArray(value) && stringify(value, { ...options, collectionStyle: "flow" });
    return `# ${comment}\n${list ? `${key}: ${list}` : stringify({ [key]: value }, options)}`;
  });
  return sections.join("\n");
}
