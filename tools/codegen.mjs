// Generates src/wire/generated from proto/. The output is not committed, and is regenerated when a
// .proto file or this script is newer than the stamp.
//
//     node tools/codegen.mjs [--force]
import { execFileSync } from "node:child_process";
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { grpcDescriptors } from "./codegen/grpc-descriptors.mjs";
import { jsonTables } from "./codegen/json-tables.mjs";
import { root, toolCommand } from "./support.mjs";

const protoFolder = join(root, "proto");
const output = join(root, "src/wire/generated");
const stamp = join(output, ".stamp");
const inputs = [
  fileURLToPath(import.meta.url),
  join(root, "tools/codegen/grpc-descriptors.mjs"),
  join(root, "tools/codegen/json-tables.mjs"),
  join(root, "package-lock.json"),
  ...readdirSync(protoFolder).map((name) => join(protoFolder, name)),
];

const newest = Math.max(...inputs.map((file) => statSync(file).mtimeMs));
const isFresh = existsSync(stamp) && statSync(stamp).mtimeMs >= newest;
if (!isFresh || process.argv.includes("--force")) generate();

function generate() {
  rmSync(output, { recursive: true, force: true });
  mkdirSync(output, { recursive: true });
  const require = createRequire(import.meta.url);
  const plugin = join(dirname(require.resolve("ts-proto/package.json")), "protoc-gen-ts_proto");
  const template = {
    version: "v2",
    inputs: [{ directory: protoFolder }],
    plugins: [
      {
        local: [process.execPath, plugin],
        out: output,
        opt: [
          // IDs are bigints. Revisions, terms and indexes have jstype = JS_NUMBER and decode to
          // safe integers.
          "forceLong=bigint",
          "useJsTypeOverride=true",
          "esModuleInterop=true",
          "importSuffix=.ts",
          "enumsAsLiterals=true",
          "oneof=unions-value",
          "snakeToCamel=true",
          "outputServices=generic-definitions",
          "outputJsonMethods=false",
          "outputPartialMethods=true",
          "useExactTypes=false",
          "removeEnumPrefix=false",
          "useAbortSignal=false",
          "typePrefix=",
        ],
        strategy: "all",
      },
    ],
  };
  const [buf, ...script] = toolCommand("buf");
  execFileSync(
    buf,
    [...script, "generate", "--template", JSON.stringify(template), "--include-imports"],
    {
      cwd: root,
      stdio: ["ignore", "inherit", "inherit"],
      env: { ...process.env, BUF_CACHE_DIR: join(root, "node_modules/.cache/buf") },
    },
  );
  for (const file of readdirSync(output, { recursive: true })) {
    if (file.endsWith(".ts")) adjustDecoders(join(output, file));
  }
  const image = execFileSync(buf, [...script, "build", "proto", "-o", "-#format=json"], {
    cwd: root,
    stdio: ["ignore", "pipe", "inherit"],
    maxBuffer: 16 * 1024 * 1024,
    env: { ...process.env, BUF_CACHE_DIR: join(root, "node_modules/.cache/buf") },
  });
  const files = JSON.parse(image.toString());
  writeFileSync(join(output, "json-tables.ts"), jsonTables(files));
  writeFileSync(join(output, "grpc-descriptors.ts"), grpcDescriptors(files));
  writeFileSync(stamp, "");
}

/**
 * Patches the generated decoders in three ways:
 *
 * - An int64 outside the safe integer range is clamped instead of rejected. Clients legitimately
 *   send 2^63 - 1 as a limit or revision to mean "no bound", and comparisons still give the right
 *   result.
 * - An int64 becomes a number without a detour through a string, which is four times as slow.
 * - The nesting limit is raised to fit a transaction with 128 nested operations.
 */
function adjustDecoders(path) {
  const source = readFileSync(path, "utf8");
  const adjusted = sharingEmptyBytes(source)
    .replaceAll(
      /throw new globalThis\.Error\("Value is (?:larger|smaller) than Number\.(M\w+)"\);/g,
      "return globalThis.Number.$1;",
    )
    .replaceAll("Number(int64.toString())", "Number(int64)")
    .replaceAll("previousRecursionDepth >= 100", "previousRecursionDepth >= 300");
  if (adjusted !== source) writeFileSync(path, adjusted);
}

/**
 * Makes requests share one empty array as the default of their bytes fields, because allocating one
 * per field costs more than decoding the field. Responses keep their own arrays, because users
 * receive them and may transfer their memory. A KeyValue gets its own only if a field stays empty.
 */
function sharingEmptyBytes(source) {
  const own = (field) => `if (message.${field} === noBytes) message.${field} = new Uint8Array(0);`;
  const shared = source
    .replace(/^function createBase(?:\w+Request|Compare|KeyValue)\(.*?^}/gms, (base) =>
      base.replaceAll("new Uint8Array(0)", "noBytes"),
    )
    .replace(/^export const (?:\w+Request|Compare): MessageFns<.*?^};/gms, (codec) =>
      codec.replaceAll("?? new Uint8Array(0)", "?? noBytes"),
    )
    .replace(
      /protobufPackage = "mvccpb".*?= createBaseKeyValue\(\);.*?(?=return message;)/s,
      `$&${own("key")} ${own("value")} `,
    );
  return shared === source ? source : `${shared}\nconst noBytes = new Uint8Array(0);\n`;
}
