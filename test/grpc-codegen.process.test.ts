// Tests each way of generating typed services from a .proto file that docs/libraries/grpc.md
// describes. The page's files are written to a new project, compiled in strict mode and run.

import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { delimiter, dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { afterAll, expect, test } from "vitest";

const root = fileURLToPath(new URL("..", import.meta.url));
const commands = join(root, "node_modules/.bin");
const folder = mkdtempSync(join(tmpdir(), "grpc-codegen-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Code with deliberate type errors, which proves that the message types are not `any`. */
const typeChecks = `
import type { Client } from "portal-kv/grpc";
import type { GreeterDefinition } from "./definition.js";
declare const client: Client<typeof GreeterDefinition>;
export async function check(): Promise<void> {
  const text: string = (await client.hello({ name: "x" })).text;
  // @ts-expect-error: a string is not a number
  const number: number = (await client.hello({ name: "x" })).text;
  // @ts-expect-error: there is no such field
  await client.hello({ nam: "x" });
  // @ts-expect-error: a response stream is not a promise
  client.helloAgain({ name: "x" }).then;
  for await (const reply of client.chat()) reply.text satisfies string;
  await client.helloAll().write({ times: text.length + number });
}
`;

test.each(["With ts-proto", "With protoc-gen-es"])(
  "%s: the example generates, compiles and runs",
  async (heading) => {
    const page = readFileSync(join(root, "docs/libraries/grpc.md"), "utf8");
    const project = join(folder, heading.replaceAll(" ", "-"));
    const write = (name: string, text: string) => {
      mkdirSync(dirname(join(project, name)), { recursive: true });
      writeFileSync(join(project, name), text);
    };
    const section = [heading, "Use the generated code"]
      .map((title) => page.slice(page.indexOf(`# ${title}`)).split(/^##/m)[0])
      .join("");
    const [, proto] = /^```proto\n(.*?)^```$/ms.exec(page) ?? [];
    write("proto/greeter.proto", proto as string);
    for (const [, text, name] of section.matchAll(/^```\w+\n((?:#|\/\/) (\S+)\n.*?)^```$/gms)) {
      write(name as string, text as string);
    }
    write("src/types.ts", typeChecks);
    write("package.json", '{ "type": "module" }');
    write("tsconfig.json", JSON.stringify({ compilerOptions, include: ["src"] }));
    mkdirSync(join(project, "node_modules"));
    symlinkSync(root, join(project, "node_modules/portal-kv"));
    for (const name of ["@bufbuild", "@types"]) {
      symlinkSync(join(root, "node_modules", name), join(project, "node_modules", name));
    }
    const run = async (command: string, ...args: string[]) => {
      const env = {
        ...process.env,
        PATH: `${commands}${delimiter}${process.env.PATH}`,
        BUF_CACHE_DIR: join(folder, "cache"),
      };
      return promisify(execFile)(command, args, { cwd: project, env }).catch((error) => {
        throw new Error(`${command}: ${error.stdout}${error.stderr}`);
      });
    };
    await run("buf", "generate");
    await run("tsc", "-p", ".");
    const { stdout } = await run(process.execPath, "dist/greet.js");
    expect(stdout).toBe("Hello, Ann!\n1: hello, Bob\n2: hello, Bob\n");
  },
);

const compilerOptions = {
  strict: true,
  exactOptionalPropertyTypes: true,
  noUncheckedIndexedAccess: true,
  target: "es2022",
  module: "nodenext",
  types: ["node"],
  outDir: "dist",
  rootDir: "src",
  // Also check that the package's own declarations resolve.
  skipLibCheck: false,
};
