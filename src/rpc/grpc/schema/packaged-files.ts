// The standard protobuf files that protobufjs does not load automatically. They are imported
// statically so that bundlers include them.

import api from "protobufjs/google/protobuf/api.json" with { type: "json" };
import descriptor from "protobufjs/google/protobuf/descriptor.json" with { type: "json" };
import sourceContext from "protobufjs/google/protobuf/source_context.json" with { type: "json" };
import type from "protobufjs/google/protobuf/type.json" with { type: "json" };

export const packagedFiles: Readonly<Record<string, object>> = {
  "google/protobuf/api.proto": api,
  "google/protobuf/descriptor.proto": descriptor,
  "google/protobuf/source_context.proto": sourceContext,
  "google/protobuf/type.proto": type,
};
