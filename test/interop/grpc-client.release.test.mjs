// Runs Portal's gRPC client against grpc-go's interop server. That server lacks the compression
// cases, so the suite grpc-server runs those against Portal's server.
// The client exits with 0 if a case passes.
import { afterAll, beforeAll, describe, test } from "vitest";
import { binary } from "./binaries.mjs";
import { buildProgram } from "./programs/build.mjs";
import { coreCases, startInteropServer, transports } from "./programs/grpc-interop.mjs";
import { outputOf } from "./programs/run-program.mjs";

describe.each(transports)("%s", (_, hasTls) => {
  let server;
  beforeAll(async () => {
    server = await startInteropServer([binary("grpc-interop-server")], hasTls);
  });
  afterAll(() => server?.stop());

  test.each(coreCases)("%s", async (name) => {
    const client = buildProgram("grpc-test-client");
    await outputOf(process.execPath, client, ...server.clientFlags, `--test_case=${name}`);
  });
});
