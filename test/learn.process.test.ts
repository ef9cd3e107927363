// Checks that the tutorial's console blocks match the output of its programs, and that its code
// blocks are quoted from examples/.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { codeBlocks } from "./support/code-blocks.ts";

const root = fileURLToPath(new URL("..", import.meta.url));
const blocks = codeBlocks(readFileSync(join(root, "docs/internals/tutorial.md"), "utf8"));
const outputs = new Map(
  blocks
    .filter(({ language }) => language === "console")
    .map(({ text }) => {
      const [command = "", ...lines] = text.split("\n");
      return [command.replace("$ node ", ""), lines.join("\n")];
    }),
);
const programs = readdirSync(join(root, "examples/learn")).map((name) => `examples/learn/${name}`);

function readExample(name: string): string {
  return readFileSync(join(root, name), "utf8");
}

test.for(programs)("%s prints the output shown in the tutorial", async (name) => {
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [join(root, name)]);
  expect(stderr).toBe("");
  expect(stdout).toBe(outputs.get(name));
});

test("the tutorial's code blocks match the examples", () => {
  const sources = [...programs, "examples/echo/server.mjs"].map(readExample).join("\n");
  const shown = blocks.filter(({ language }) => language === "js");
  expect(shown.length).toBeGreaterThan(2);
  for (const { text } of shown) expect(sources).toContain(text);
});

test("the echo server returns each line, and both programs report errors in one line", async () => {
  const server = spawn(process.execPath, [join(root, "examples/echo/server.mjs"), "0"]);
  let port = "";
  try {
    const [line] = await once(createInterface({ input: server.stdout }), "line");
    port = String(line).replace("echo server on 127.0.0.1:", "");
    expect(await run("client", port, "hello\ngrüße\n")).toBe("hello\ngrüße\n");
    for (const text of ["", "hi\n", "grüße\r\nno newline", "line\n".repeat(100_000)]) {
      const replies = await connect(Number(port), "127.0.0.1").end(text).toArray();
      expect(Buffer.concat(replies).toString()).toBe(text);
    }
    const terminal = connect(Number(port), "127.0.0.1");
    terminal.write("\n");
    expect(String(await once(terminal, "data"))).toBe("\n");
    terminal.resetAndDestroy();
    expect(await run("client", port, "x".repeat(2 ** 20 + 1))).toMatch(
      /^Cannot send a frame to .*: the payload has 1048577 bytes, but at most 1048576 are allowed.*\n$/,
    );
    const advice =
      "the port is already in use. Stop the program that uses it, or choose another port";
    expect(await run("server", port, "")).toBe(`Cannot listen on 127.0.0.1:${port}: ${advice}\n`);
  } finally {
    server.kill();
    await once(server, "exit");
  }
  const advice = "connection refused. Start the server first";
  expect(await run("client", port, "")).toBe(`Cannot connect to 127.0.0.1:${port}: ${advice}\n`);
});

/** Runs the echo client or server until it exits, and returns its output. */
async function run(end: "client" | "server", port: string, input: string): Promise<string> {
  const child = spawn(process.execPath, [join(root, `examples/echo/${end}.mjs`), port]);
  let output = "";
  child.stdout.setEncoding("utf8").on("data", (text) => (output += text));
  child.stderr.setEncoding("utf8").on("data", (text) => (output += text));
  // The program may exit before it has read all its input.
  child.stdin.on("error", () => {}).end(input);
  await once(child, "close");
  return output;
}
