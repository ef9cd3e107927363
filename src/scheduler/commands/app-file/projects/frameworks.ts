// The table of the projects that `portal init` knows. docs/reference/projects.md describes each row,
// and test/generators deploys it.

import { go } from "./go.ts";
import { isPlainHtml, plainHtml } from "./html.ts";
import { nodeServer } from "./node.ts";
import { astro, createReactApp, next, nuxt, svelteKit, vite } from "./node-frameworks.ts";
import type { Project } from "./project.ts";
import { django, fastApi, flask } from "./python.ts";
import type { FrameworkRecipe } from "./recipe.ts";

interface Framework {
  readonly matches: (project: Project) => boolean;
  /** Returns undefined if the project's code turns out not to use the framework. */
  readonly recipe: (project: Project) => FrameworkRecipe | undefined;
}

/**
 * The first row that applies wins. Back ends come first, because they often build their assets with
 * Node, and Vite follows the frameworks that are built on it.
 */
const frameworks: readonly Framework[] = [
  { recipe: django, matches: (it) => it.has("manage.py") },
  { recipe: fastApi, matches: (it) => it.has("*.py") || it.has("app/*.py") },
  { recipe: flask, matches: (it) => it.has("*.py") || it.has("app/*.py") },
  { recipe: go, matches: (it) => it.has("go.mod") },
  { recipe: next, matches: (it) => it.uses("next") },
  { recipe: nuxt, matches: (it) => it.uses("nuxt") },
  { recipe: svelteKit, matches: (it) => it.uses("@sveltejs/kit") },
  { recipe: astro, matches: (it) => it.uses("astro") },
  { recipe: vite, matches: (it) => it.uses("vite") || it.has("vite.config.*") },
  { recipe: createReactApp, matches: (it) => ["react-scripts", "react-dev-utils"].some(it.uses) },
  { recipe: plainHtml, matches: isPlainHtml },
  { recipe: nodeServer, matches: (it) => it.has("package.json") },
];

export function findFramework(project: Project): FrameworkRecipe {
  for (const { matches, recipe } of frameworks) {
    const found = matches(project) && recipe(project);
    if (found) return found;
  }
  const missingStep =
    "Write the command that starts your server after `web:`, or name the directory of the built site in `static`.";
  return { serving: { missingStep } };
}
