// Describes how a Node project is installed, and finds the server that it has written itself.
//
// Many tools put their development server into the `start` script, and no list of them could be
// complete. The script is therefore used only if it runs a program that is known to suit production.

import type { Project } from "./project.ts";
import type { FrameworkRecipe, Recipe } from "./recipe.ts";

const npm = { tool: "npm", lockfile: "package-lock.json", install: "npm ci" };
const packageManagers = [
  { tool: "pnpm", lockfile: "pnpm-lock.yaml", install: "pnpm install --frozen-lockfile" },
  { tool: "yarn", lockfile: "yarn.lock", install: "yarn install --frozen-lockfile" },
  npm,
  { tool: "bun", lockfile: "bun.lock*", install: "bun install --frozen-lockfile" },
];

const productionPrograms = [
  /^(node|tsx|ts-node|bun|deno|pm2-runtime|serve|http-server|sirv|remix-serve|react-router-serve)( |$)/,
  /^(next|nuxt|nest|fastify|strapi|vinxi) start( |$)/,
];
/** These arguments make such a program a development server, or let it run any other tool. */
const developmentArguments = /\b(dev|develop|watch|hot|hmr|node_modules)\b| -w\b/;
const variablePrefix = /^((npx|exec|cross-env|env|dotenvx? (.* )?--|\w+=("[^"]*"|'[^']*'|\S*)) +)+/;

export function installNode(project: Project): Recipe {
  if (!project.has("package.json")) return {};
  const { tool, lockfile, install } = packageManagerOf(project);
  // The npm package `yarn` is Yarn 1, and Corepack provides the later versions.
  const provider = /^yarn@(?!1\.)/.test(String(project.manifest.packageManager))
    ? "corepack"
    : tool;
  // In production mode, installers omit devDependencies, which any script may need.
  const needsTools = project.script("build") || project.manifest.devDependencies;
  return {
    build: [
      `${needsTools ? "NODE_ENV=development " : ""}${project.has(lockfile) ? install : `${tool} install`}`,
      ...(project.script("build") ? [`${tool} run build`] : []),
    ],
    release: project.script("migrate") ? `${tool} run migrate` : undefined,
    exclude: ["node_modules"],
    discard: ["node_modules", "*.tsbuildinfo"],
    environment: { NODE_ENV: "production" },
    path: project.has("Procfile") ? ["node_modules/.bin"] : [],
    notes:
      tool === "npm" ? [] : [`The server needs ${tool}: sudo npm install --global ${provider}`],
  };
}

/** Describes a project whose framework, if it has one, is not in the table. */
export function nodeServer(project: Project): FrameworkRecipe | undefined {
  const run = ownServer(project);
  if (run) return { serving: { run } };
  if (!project.script("start")) return undefined;
  const missingStep = `The \`start\` script may run a development server, so it is not used. If it is meant for production, write \`${startCommand(project)}\` after \`web:\`. Otherwise write the production command there, or name the directory of the built site in \`static\`.`;
  return { serving: { missingStep } };
}

/** Returns the command for the project's `start` script or its entry file. */
export function ownServer(project: Project): string | undefined {
  const program = startedProgram(project);
  if (program) {
    const watched = /^(?:nodemon|node --watch) ([\w./-]+\.[cm]?js)$/.exec(program)?.[1];
    return watched ? `node ${watched}` : productionStart(project);
  }
  // Beside an index.html, a file such as app.js is usually meant for the browser.
  const isServer = (file: string) =>
    file === "server.js" || !project.has("index.html") || project.read(file).includes(".listen(");
  const entry = [String(project.manifest.main || "server.js"), "server.js", "index.js", "app.js"]
    .filter(project.has)
    .find(isServer);
  return entry && `node ${entry}`;
}

/** Returns the command that runs the `start` script, if that script suits production. */
export function productionStart(project: Project): string | undefined {
  const program = startedProgram(project);
  const isKnown = productionPrograms.some((pattern) => pattern.test(program));
  // A second program that runs in the background could be anything.
  const isDoubtful = developmentArguments.test(program) || program.includes(" & ");
  return isKnown && !isDoubtful ? startCommand(project) : undefined;
}

export function startCommand(project: Project, flags?: string): string {
  const { tool } = packageManagerOf(project);
  return flags ? `${tool} start ${tool === "npm" ? "-- " : ""}${flags}` : `${tool} start`;
}

/** Returns the last command of the `start` script, and follows its calls of other scripts. */
export function startedProgram(project: Project): string {
  const visited = new Set<string>();
  let [name, command] = ["start", ""];
  while (project.script(name) && !visited.has(name)) {
    visited.add(name);
    command = (project.script(name).split(/&&|;/).at(-1) ?? "").trim().replace(variablePrefix, "");
    name = /^(?:npm|pnpm|yarn|bun)(?: run)? (\S+)$/.exec(command)?.[1] ?? "";
  }
  return command;
}

function packageManagerOf(project: Project) {
  const [declared] = String(project.manifest.packageManager).split("@");
  return (
    packageManagers.find(({ tool }) => tool === declared) ??
    packageManagers.find(({ lockfile }) => project.has(lockfile)) ??
    npm
  );
}
