// Generates the descriptors of gRPC's standard services (health, reflection and channelz), so that
// server reflection can describe them too.
import { fromJson, toBinary } from "@bufbuild/protobuf";
import { FileDescriptorSetSchema } from "@bufbuild/protobuf/wkt";

/** Returns the TypeScript source. `image` is the JSON output of `buf build`. */
export function grpcDescriptors(image) {
  const file = image.file
    .filter((one) => one.package.startsWith("grpc."))
    // Use the canonical paths, so that a program can have its own health.proto.
    .map(({ sourceCodeInfo, ...one }) => ({ ...one, name: pathOf(one.package, one.name) }))
    .flatMap((one) => (one.package === "grpc.reflection.v1" ? [one, olderReflection(one)] : [one]));
  const set = fromJson(FileDescriptorSetSchema, { file }, { ignoreUnknownFields: true });
  const text = Buffer.from(toBinary(FileDescriptorSetSchema, set)).toString("base64");
  return [
    "// Generated from proto/ by tools/codegen.mjs.",
    "",
    "/** A google.protobuf.FileDescriptorSet in base64: the files of gRPC's own services. */",
    `export const grpcDescriptors = ${JSON.stringify(text)};`,
    "",
  ].join("\n");
}

function pathOf(packageName, name) {
  return `${packageName.replaceAll(".", "/")}/${name}`;
}

/** Returns grpc.reflection.v1alpha, which is identical to v1 apart from its name. */
function olderReflection(file) {
  return JSON.parse(JSON.stringify(file).replace(/grpc([./])reflection[./]v1\b/g, "$&alpha"));
}
