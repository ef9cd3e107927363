// Describes how a Go module is built and run.

import { posix } from "node:path";
import type { Project } from "./project.ts";
import type { FrameworkRecipe } from "./recipe.ts";

/** Does not apply to a module without a program, such as a Hugo site. */
export function go(project: Project): FrameworkRecipe | undefined {
  const isProgram = (directory: string) =>
    project.has(`${directory}/main.go`) ||
    /^package main\b/m.test(project.read(`${directory}/*.go`));
  const directories = [".", "./cmd", ...project.find("cmd/*").map((path) => `./${path}`)];
  const [first, ...others] = directories.filter(isProgram);
  if (!first) return undefined;
  const notes = ["The server needs Go, and the program must listen on the port in $PORT."];
  if (first !== "." && others.length > 0) {
    const programs = [first, ...others].map((path) => `bin/${posix.basename(path)}`).join(", ");
    const missingStep = `Write the program that serves the site after \`web:\`, which is one of ${programs}.`;
    return { build: ["go build -o bin/ ./cmd/..."], notes, serving: { missingStep } };
  }
  // A Procfile expects the name that Go itself would give the program.
  const module = /^module\s+"?([\w./~-]+)/m.exec(project.read("go.mod"))?.[1] ?? "server";
  const run = `bin/${posix.basename(first === "." ? module.replace(/\/v\d+$/, "") : first)}`;
  return { build: [`go build -o ${run} ${first}`], exclude: [`/${run}`], notes, serving: { run } };
}
