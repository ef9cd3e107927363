// Derives the settings of portal.yaml from a project's files. Each of its languages contributes an
// installation, and its framework says how the site is served, unless a Procfile does.

import { join } from "node:path";
import { isRecord } from "../../../base/encoding/try-parse-json.ts";
import type { Fields } from "../import/draft.ts";
import { readText } from "../import/files.ts";
import { parseProcfile } from "../import/procfile.ts";
import { findFramework } from "./projects/frameworks.ts";
import { installNode, productionStart } from "./projects/node.ts";
import { Project } from "./projects/project.ts";
import { installPython } from "./projects/python.ts";
import type { Recipe, Serving } from "./projects/recipe.ts";

/** The contents of a new portal.yaml, and what the user must know or still do. */
export interface AppDraft {
  readonly settings: Fields;
  readonly notes: readonly string[];
  /** The step without which the file cannot be deployed. The settings then serve nothing. */
  readonly missingStep?: string;
}

export function detectProject(directory: string, domains: readonly string[]): AppDraft {
  const project = new Project(directory, domains);
  const notes: string[] = [];
  const { release, ...listed } = Object.fromEntries(
    parseProcfile(readText(join(directory, "Procfile")) ?? "", notes),
  );
  const hasProcfile = Object.keys(listed).length > 0;
  const framework = findFramework(project);
  const { serving, requirement } = framework;
  const web = listed.web ?? ("run" in serving ? serving.run : "");
  const served = hasProcfile ? { processes: listed } : settingsOfServing(serving);
  const recipes: Recipe[] = [
    ...(framework.needsNoPackages
      ? []
      : [installNode(project), installPython(project, web, requirement)]),
    framework,
    {
      release,
      // No process writes to a static site, so its uploads are part of the code.
      keep: "static" in served ? [] : ["uploads", "public/uploads"].filter(project.has),
      discard: [".cache", "*.pid"],
    },
  ];
  if (listed.web && mayBeDevelopmentServer(project, listed.web))
    notes.push("The Procfile's `web` may run a development server. Check it before you deploy.");
  notes.push(...recipes.toReversed().flatMap((recipe) => recipe.notes ?? []));
  if (project.has(".env"))
    notes.push(".env is never uploaded. `portal secrets import .env` stores its values.");
  const mayOverlap = framework.sharesData && recipes.some(({ keep }) => keep?.length);
  return {
    settings: {
      ...settingsOfRecipes(recipes),
      ...(mayOverlap ? withStartFirst(served) : served),
      ...(framework.needsContentLength && { streamRequests: false }),
    },
    notes,
    ...(!hasProcfile && "missingStep" in serving && serving),
  };
}

function mayBeDevelopmentServer(project: Project, command: string): boolean {
  return /^(npm|pnpm|yarn|bun)( run)? start\b/.test(command)
    ? !productionStart(project)
    : /\s(dev|runserver|--reload)\b|\bflask run\b/.test(command);
}

function settingsOfServing(serving: Serving): Fields {
  if ("run" in serving) return { processes: { web: serving.checks ? serving : serving.run } };
  return "static" in serving ? serving : {};
}

/** A web process with kept data would otherwise stop before its successor starts. */
function withStartFirst(served: Fields): Fields {
  if (!isRecord(served.processes) || !served.processes.web) return served;
  const { web } = served.processes;
  const own = { ...(isRecord(web) ? web : { run: web }), update: { order: "start-first" } };
  return { ...served, processes: { ...served.processes, web: own } };
}

function settingsOfRecipes(recipes: readonly Recipe[]): Fields {
  const all = (list: "build" | "keep" | "discard" | "exclude" | "path") => [
    ...new Set(recipes.flatMap((recipe) => recipe[list] ?? [])),
  ];
  const environment = Object.assign({}, ...recipes.map((recipe) => recipe.environment));
  // A Procfile and `portal run` name programs such as `python` without their directory.
  const path = all("path").reverse();
  if (path.length > 0) environment.PATH = [...path, "/usr/local/bin:/usr/bin:/bin"].join(":");
  return {
    keep: all("keep"),
    discard: all("discard"),
    // The laptop's own data must not become the first contents of a kept path.
    exclude: [...all("exclude"), ...all("keep").map((kept) => `/${kept}`)],
    build: all("build").join(" && "),
    release: recipes.findLast((recipe) => recipe.release)?.release,
    environment,
  };
}
