// Describes how the output of each JavaScript framework is served. A framework's configuration is a
// program, so only the options that it writes as string literals are found.

import { ownServer, productionStart, startCommand, startedProgram } from "./node.ts";
import type { Project } from "./project.ts";
import { type FrameworkRecipe, loopback, type Serving } from "./recipe.ts";

export function next(project: Project): FrameworkRecipe {
  const config = readConfig(project, "next.config.*");
  if (option(config, "output") === "export" || /\bnext export\b/.test(project.script("build"))) {
    const output = option(config, "distDir") ?? "out";
    return built(project, [".next", output], { static: output });
  }
  // Next.js replaces 127.0.0.1 with localhost in a middleware's URLs. If it listens under another
  // name, it takes each rewrite for a request to another server.
  const flags = "--hostname localhost --port $PORT";
  const run = /\bnext start[^&;|]*$/.test(project.script("start"))
    ? startCommand(project, flags)
    : (productionStart(project) ?? `node_modules/.bin/next start ${flags}`);
  return {
    ...built(project, [".next"], { run }),
    environment: { NODE_OPTIONS: "--dns-result-order=ipv4first" },
    // A standalone server runs in .next/standalone, so its data may be there.
    discard: ["/.next/cache", "/.next/server", "/.next/standalone/.next"],
  };
}

export function nuxt(project: Project): FrameworkRecipe {
  const isSinglePage = /\bssr: *false/.test(readConfig(project, "nuxt.config.*"));
  const serving = /\bnux[ti] generate\b/.test(project.script("build"))
    ? { static: ".output/public", fallback: isSinglePage ? "/200.html" : undefined }
    : { run: productionStart(project) ?? "node .output/server/index.mjs" };
  return built(project, [".nuxt", ".output", "dist"], serving);
}

export function svelteKit(project: Project): FrameworkRecipe {
  const config = readConfig(project, "svelte.config.*", "vite.config.*");
  const adapter =
    /["']@sveltejs\/adapter-([\w-]+)/.exec(config)?.[1] ??
    ["node", "static"].find((name) => project.uses(`@sveltejs/adapter-${name}`));
  const output = option(config, adapter === "static" ? "pages" : "out") ?? "build";
  const outputs = [".svelte-kit", output];
  if (adapter === "static") {
    const page = option(config, "fallback");
    const fallback = page && page !== "404.html" ? `/${page}` : undefined;
    return built(project, outputs, { static: output, fallback });
  }
  if (adapter !== "node")
    return lacksAdapter(
      "SvelteKit needs the adapter `node` or `static`",
      "sv add sveltekit-adapter",
    );
  return {
    ...built(project, outputs, { run: productionStart(project) ?? `node ${output}/index.js` }),
    // SvelteKit rejects a form whose origin differs from its own, which it assumes to be HTTPS.
    environment: { HOST: loopback, PROTOCOL_HEADER: "x-forwarded-proto" },
  };
}

export function astro(project: Project): FrameworkRecipe {
  const config = readConfig(project, "astro.config.*");
  const output = option(config, "outDir") ?? "dist";
  const outputs = [".astro", output];
  const run = productionStart(project);
  if (run) return built(project, outputs, { run });
  if (!/\badapter\b/.test(config) && option(config, "output") !== "server")
    return built(project, outputs, { static: output });
  return config.includes("@astrojs/node") && option(config, "mode") !== "middleware"
    ? built(project, outputs, { run: `node ${output}/server/entry.mjs` })
    : lacksAdapter("Astro needs the adapter `node` in standalone mode", "astro add node");
}

/** Does not apply to a library, or to a project that has a server of its own. */
export function vite(project: Project): FrameworkRecipe | undefined {
  if (!project.has("index.html") || ownServer(project)) return undefined;
  const config = readConfig(project, "vite.config.*");
  const output = option(config, "outDir") ?? "dist";
  const hasPages = option(config, "appType") === "mpa" || /\binput: *[{[]/.test(config);
  return built(project, [output], {
    static: output,
    fallback: hasPages ? undefined : "/index.html",
  });
}

export function createReactApp(project: Project): FrameworkRecipe | undefined {
  // `react-scripts eject` copies the development server to this file.
  const isEjected = startedProgram(project) === "node scripts/start.js";
  if (ownServer(project) && !isEjected) return undefined;
  return built(project, ["build"], { static: "build", fallback: "/index.html" });
}

/** Describes a project whose `build` script writes the directories `outputs` on the server. */
function built(project: Project, outputs: readonly string[], serving: Serving): FrameworkRecipe {
  if (!project.script("build")) return startAgain("Add a `build` script to package.json.");
  if (outputs.some((path) => /^(\/|\.\.|\.?$)/.test(path)))
    return startAgain("Let the build write its output to a subdirectory of the project.");
  return {
    serving,
    exclude: outputs.map((path) => `/${path}`),
    environment: "run" in serving ? { HOST: loopback } : {},
  };
}

function lacksAdapter(need: string, command: string): FrameworkRecipe {
  return startAgain(`${need} to run on your server. Add it with \`npx ${command}\`.`);
}

function startAgain(step: string): FrameworkRecipe {
  return { serving: { missingStep: `${step} Then delete the file, and repeat \`portal init\`.` } };
}

/** Returns the code without its comments, which often show the options that are not in use. */
function readConfig(project: Project, ...patterns: string[]): string {
  return project.read(...patterns).replace(/(^|\s)(\/\/.*|\/\*[\s\S]*?\*\/)/g, "$1");
}

function option(config: string, name: string): string | undefined {
  return new RegExp(`\\b${name}["']?\\s*:\\s*["'\`](?:\\./)?([\\w./-]+?)/?["'\`]`).exec(
    config,
  )?.[1];
}
