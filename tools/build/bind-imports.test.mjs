import { build } from "rolldown";
import { expect, test } from "vitest";
import { bindImports } from "./bind-imports.mjs";

/** Bundles each source into a chunk of its own. Returns the code of the chunks and a loader. */
async function bundle(sources) {
  const inMemory = { name: "in-memory", resolveId: (id) => id, load: (id) => sources[id] };
  const groups = Object.keys(sources)
    .filter((name) => name !== "main")
    .map((name) => ({ name, test: name }));
  const { output } = await build({
    input: "main",
    plugins: [inMemory, bindImports],
    preserveEntrySignatures: "allow-extension",
    write: false,
    output: {
      format: "cjs",
      chunkFileNames: "[name].js",
      minifyInternalExports: false,
      codeSplitting: { groups, includeDependenciesRecursively: false },
    },
  });
  const code = Object.fromEntries(output.map((chunk) => [`./${chunk.fileName}`, chunk.code]));
  const modules = {};
  const load = (name) => {
    if (name in modules) return modules[name];
    modules[name] = {};
    new Function("exports", "require", code[name])(modules[name], load);
    return modules[name];
  };
  return { code, load };
}

test("binds constants once, and keeps variables that change live", async () => {
  const { code, load } = await bundle({
    main: `import { add, Box, count, once } from "lib";
      export const result = [add(), count, once(), once(), new Box().size];`,
    lib: `export let count = 0;
      export const add = () => ++count;
      export class Box { size = 7 }
      export function once() { once = () => "later"; return "first"; }`,
  });
  expect(load("./main.js").result).toEqual([1, 1, "first", "later", 7]);
  expect(code["./main.js"].match(/(?<=require_lib\.)\w+/g)).toEqual(["count", "once", "once"]);
});

test("keeps the imports of a cycle live", async () => {
  const { load } = await bundle({
    main: 'import { isEven } from "even"; export const result = isEven(4);',
    even: 'import { isOdd } from "odd"; export const isEven = (n) => n === 0 || isOdd(n - 1);',
    odd: 'import { isEven } from "even"; export const isOdd = (n) => n !== 0 && isEven(n - 1);',
  });
  expect(load("./main.js").result).toBe(true);
});
