// Encodes and decodes descriptors of .proto files (google.protobuf.FileDescriptorProto), and lists
// those of the well-known types. This module is slow to load, so import it lazily.

import { create, fromBinary, toBinary } from "@bufbuild/protobuf";
import {
  type FileDescriptorProto,
  FileDescriptorProtoSchema,
  FileDescriptorSetSchema,
  file_google_protobuf_any,
  file_google_protobuf_api,
  file_google_protobuf_descriptor,
  file_google_protobuf_duration,
  file_google_protobuf_empty,
  file_google_protobuf_field_mask,
  file_google_protobuf_source_context,
  file_google_protobuf_struct,
  file_google_protobuf_timestamp,
  file_google_protobuf_type,
  file_google_protobuf_wrappers,
} from "@bufbuild/protobuf/wkt";

export type { FileDescriptorProto };

/** The fields of a new file descriptor. Omitted fields get their defaults. */
export type FileInit = NonNullable<Parameters<typeof create<typeof FileDescriptorProtoSchema>>[1]>;

export function makeFile(init: FileInit): FileDescriptorProto {
  return create(FileDescriptorProtoSchema, init);
}

export function encodeFile(file: FileDescriptorProto): Uint8Array {
  return toBinary(FileDescriptorProtoSchema, file);
}

/**
 * Returns the files of an encoded google.protobuf.FileDescriptorSet. Throws if the bytes are
 * malformed.
 */
export function decodeFileSet(bytes: Uint8Array): readonly FileDescriptorProto[] {
  return fromBinary(FileDescriptorSetSchema, bytes).file;
}

/** Returns the descriptors of the well-known types, such as google/protobuf/any.proto. */
export function standardFiles(): readonly FileDescriptorProto[] {
  return [
    file_google_protobuf_any,
    file_google_protobuf_api,
    file_google_protobuf_descriptor,
    file_google_protobuf_duration,
    file_google_protobuf_empty,
    file_google_protobuf_field_mask,
    file_google_protobuf_source_context,
    file_google_protobuf_struct,
    file_google_protobuf_timestamp,
    file_google_protobuf_type,
    file_google_protobuf_wrappers,
  ].map((file) => file.proto);
}
