// Compares the descriptors that reflection serves for loaded files with the output of the buf
// compiler.
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { toJson } from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema } from "@bufbuild/protobuf/wkt";
import { expect, it, onTestFinished } from "vitest";
import { decodeFileSet, type FileInit, makeFile } from "../../../wire/file-descriptors.ts";
import { loadProto } from "./load-proto.ts";

const buf = fileURLToPath(new URL("../../../../node_modules/.bin/buf", import.meta.url));

it.each([
  [
    "proto2",
    String.raw`syntax = "proto2"; package t;
    message M {
      optional double most = 1 [default = -inf]; optional bytes magic = 2 [default = "aé"];
      optional int64 limit = 3 [default = 9223372036854775807]; optional string text = 4 [default = "a\\b"];
      optional group InnerPart = 5 { required int32 id = 1; }
      repeated int32 marks = 6 [packed = true]; optional bool on = 7 [default = false];
      extensions 100 to max;
    }
    extend M { optional string side_note = 100; }`,
  ],
  [
    "proto3",
    `syntax = "proto3"; package t;
    import public "google/protobuf/descriptor.proto";
    extend google.protobuf.FieldOptions { optional int32 max_length = 50001; }
    message M {
      optional string first_name = 1 [json_name = "first"];
      oneof paid_by { string card_2 = 2; int32 cash = 3 [deprecated = true]; }
      map<string, M> by_name = 4;
      enum E { option allow_alias = true; A = 0; B = 0 [deprecated = true]; }
      reserved 8 to 9; reserved "gone";
    }`,
  ],
  [
    "edition 2023",
    `edition = "2023"; package t;
    option features.enum_type = CLOSED; option features.utf8_validation = NONE;
    option features.message_encoding = DELIMITED;
    enum Closed { ONE = 1; }
    enum Open { option features.enum_type = OPEN; ZERO = 0; }
    message M {
      option features.json_format = LEGACY_BEST_EFFORT;
      Closed closed = 1; M inner = 2; map<string, M> all = 3;
      int32 id = 4 [features.field_presence = LEGACY_REQUIRED];
      string text = 5 [features = { field_presence: IMPLICIT }];
      enum Inner { TWO = 2; }
      reserved gone;
    }`,
  ],
  [
    "edition 2024",
    `edition = "2024"; package t;
    option features.field_presence = IMPLICIT;
    local message M { int32 id = 1; export enum E { E_ZERO = 0; } }`,
  ],
])("matches buf's descriptors for %s", async (_, text) => {
  const folder = mkdtempSync(join(tmpdir(), "portal-descriptors-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const path = join(folder, "t.proto");
  writeFileSync(path, `${text}\nservice S { rpc Get(stream M) returns (stream M); }`);
  const flags = ["--exclude-source-info", "--exclude-imports", "--as-file-descriptor-set"];
  const compiled = decodeFileSet(execFileSync(buf, ["build", folder, ...flags, "-o", "-"]));
  const asJson = (file: FileInit) => toJson(FileDescriptorProtoSchema, makeFile(file));
  for (const keepCase of [false, true]) {
    const described = (await loadProto(path, { keepCase })).service("S").files?.();
    expect(described?.map(asJson)).toEqual(compiled.map(asJson));
  }
});
