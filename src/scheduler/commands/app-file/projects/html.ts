// Describes a site that consists of files as they are. Everything in its directory becomes public,
// so a project that may have a server or a build step does not count as one.

import { ownServer } from "./node.ts";
import type { Project } from "./project.ts";
import type { FrameworkRecipe } from "./recipe.ts";

const programFiles = [
  ...["Procfile", "server.*", "*.py", "*.php", "public/*.php", "requirements.txt"],
  ...["pyproject.toml", "go.mod", "Gemfile", "Cargo.toml", "pom.xml", "_config.yml"],
];

/** Settings, keys and data. Hidden files need no pattern, because they are never served. */
const privateFiles = [
  ...["*.yaml", "*.yml", "*.toml", "*.ini", "*.conf", "*.env", "*.sh", "*.tfvars", "*.tfstate"],
  ...["*.pem", "*.key", "*.p12", "*.pfx", "id_rsa", "id_ecdsa", "id_ed25519", "secrets"],
  ...["*secret*.json", "*secret*.txt", "*credential*.json", "service*ccount*.json"],
  ...["*.sql", "*.sqlite*", "*.db", "*.log", "*.bak", "*~", "node_modules", "/package*.json"],
];

export function isPlainHtml(project: Project): boolean {
  const hasDependencies = Object.keys(project.manifest.dependencies ?? {}).length > 0;
  return (
    ["index.html", "public/index.html"].some(project.has) &&
    !(programFiles.some(project.has) || hasDependencies) &&
    !(project.script("build") || ownServer(project))
  );
}

export function plainHtml(project: Project): FrameworkRecipe {
  const common = { exclude: privateFiles, needsNoPackages: true };
  if (!project.has("index.html")) return { ...common, serving: { static: "public" } };
  return {
    ...common,
    // `static` must name a subdirectory of the code.
    build: ["mkdir .site", "find . ! -name . -prune ! -name .site -exec cp -R {} .site ';'"],
    serving: { static: ".site" },
    notes: ["Every file here becomes public, except hidden files and those under `exclude`."],
  };
}
