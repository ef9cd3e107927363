import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { pathToFileURL } from "node:url";
import { expect, it, onTestFinished } from "vitest";
import { DescriptorPool } from "../reflection/descriptor-pool.ts";
import { type LoadedProto, loadProto } from "./load-proto.ts";

/**
 * Writes the files to a temporary directory, and returns a function that maps their names to paths.
 */
function writeFiles(files: Record<string, string | Buffer>) {
  const folder = mkdtempSync(join(tmpdir(), "portal-protos-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), content);
  }
  return (name: string) => join(folder, name);
}

const proto = (body: string, ...imports: string[]) =>
  `syntax = "proto3";\n${imports.map((name) => `import "${name}";\n`).join("")}${body}\n`;
const city = proto("message City { string name = 1; }");
const service = "service S { rpc Get(City) returns (City); }";
const filesOf = (loaded: LoadedProto) => loaded.service("S").files?.() ?? [];
const importsOf = (loaded: LoadedProto) =>
  Object.fromEntries(filesOf(loaded).map(({ name, dependency }) => [name, dependency]));

it("loads a file once, even if it is imported through different paths and links", async () => {
  const at = writeFiles({
    "main.proto": proto(service, "./common/city.proto", "common/a.proto", "link/city.proto"),
    "common/a.proto": proto("", "city.proto", "../common/city.proto", "common/city.proto"),
    "common/city.proto": city,
  });
  symlinkSync(at("common"), at("link"));
  expect(importsOf(await loadProto(pathToFileURL(at("main.proto"))))).toEqual({
    "main.proto": ["common/city.proto", "common/a.proto"],
    "common/a.proto": ["common/city.proto"],
    "common/city.proto": [],
  });
});

it("finds imports in ancestor directories, unless includeFolders is set", async () => {
  const at = writeFiles({
    "shop/v1/main.proto": proto(service, "geo/v1/city.proto"),
    "geo/v1/city.proto": city,
  });
  const main = at("shop/v1/main.proto");
  expect(importsOf(await loadProto(main))["main.proto"]).toEqual(["geo/v1/city.proto"]);
  await expect(loadProto(main, { includeFolders: [] })).rejects.toThrow("includeFolders");
});

it("distinguishes files with the same name, whether loaded together or separately", async () => {
  const files = ["a", "b"].flatMap((name) => [
    [`${name}/service.proto`, proto(`package ${name}; ${service}`, "types.proto")],
    [`${name}/types.proto`, proto(`package ${name}; message City {}`)],
  ]);
  const paths = ["a/service.proto", "b/service.proto"].map(writeFiles(Object.fromEntries(files)));
  expect([...(await loadProto(paths)).services.keys()]).toEqual(["a.S", "b.S"]);
  const pool = new DescriptorPool();
  for (const path of paths) pool.addAll(filesOf(await loadProto(path)));
  expect(pool.fileWith("a.S")?.dependency).toEqual(["types.proto"]);
  expect(pool.fileWith("b.S")?.dependency).toEqual(["2/types.proto"]);
  expect(pool.fileOf("2/types.proto")?.package).toBe("b");
});

it("reads files with different encodings and line endings", async () => {
  const text = `// café\n/* syntax = "proto2"; */${city}option go_package = "a//b/*";\n${service}`;
  const saved = {
    plain: text,
    marked: `\uFEFF${text.replaceAll("\n", "\r\n")}`,
    mac: text.replaceAll("\n", "\r"),
    wide: Buffer.from(`\uFEFF${text}`, "utf16le"),
    ansi: Buffer.from(text, "latin1"),
    large: `${text}${"// filler\n".repeat(120_000)}`,
  };
  for (const path of Object.keys(saved).map(writeFiles(saved))) {
    expect(filesOf(await loadProto(path))).toMatchObject([
      { syntax: "proto3", messageType: [{ name: "City" }] },
    ]);
  }
});

it("reports why a file cannot be loaded", async () => {
  const at = writeFiles({ "main.proto": "/* one\ntwo */\nmessage {}", "sub/city.proto": city });
  await expect(loadProto(at("main.proto"))).rejects.toThrow("line 3");
  await expect(loadProto(at("sub"))).rejects.toThrow("it is a directory");
  await expect(loadProto(at("main.proto"), { includeFolder: "sub" } as object)).rejects.toThrow(
    "did you mean includeFolders",
  );
  if (process.platform === "linux")
    await expect(loadProto(at("sub/City.proto"))).rejects.toThrow("differs in letter case");
});

it("provides the standard protobuf files", async () => {
  const names = ["descriptor", "api", "type", "go_features"].map(
    (name) => `google/protobuf/${name}.proto`,
  );
  const body = "extend google.protobuf.FieldOptions { int32 most = 50001; }";
  const loaded = await loadProto("a.proto", {
    sources: { "a.proto": proto(body, ...names) },
    keepCase: true,
  });
  const type = loaded.message("google.protobuf.SourceContext");
  expect(type.decode(type.encode({ file_name: "a" }).finish())).toEqual({ file_name: "a" });
});

it("tolerates an option of @grpc/proto-loader, and accepts an enum number as a string", async () => {
  const sources = {
    "a.proto": 'syntax = "proto3"; enum E { A = 0; B = 1; } message M { E e = 1; }',
  };
  const type = (await loadProto("a.proto", { sources, includeDirs: ["."] } as object)).message("M");
  expect(type.decode(type.encode({ e: "1" }).finish())).toEqual({ e: "B" });
});
