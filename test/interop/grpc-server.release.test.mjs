// Runs grpc-go's interop client against Portal's gRPC server. That client lacks the compression
// cases, so Portal's own client runs those. A client exits with 0 if a case passes.
import { afterAll, beforeAll, describe, test } from "vitest";
import { binary } from "./binaries.mjs";
import { buildProgram } from "./programs/build.mjs";
import {
  compressionCases,
  coreCases,
  startInteropServer,
  transports,
} from "./programs/grpc-interop.mjs";
import { outputOf } from "./programs/run-program.mjs";

describe.each(transports)("%s", (_, hasTls) => {
  let server;
  beforeAll(async () => {
    server = await startInteropServer([process.execPath, buildProgram("grpc-test-server")], hasTls);
  });
  afterAll(() => server?.stop());

  test.each(coreCases)("%s", async (name) => {
    const flags = [...server.clientFlags, `--use_test_ca=${hasTls}`, `--test_case=${name}`];
    await outputOf(binary("grpc-interop-client"), ...flags);
  });

  test.each(compressionCases)("%s, with Portal's client", async (name) => {
    const client = buildProgram("grpc-test-client");
    await outputOf(process.execPath, client, ...server.clientFlags, `--test_case=${name}`);
  });
});
