// Runs Portal's gRPC client against grpc-go's interop server, with and without TLS. That server
// lacks the compression cases, so grpc-server.mjs runs those against Portal's server.

import { join } from "node:path";
import { freePorts } from "../support/free-ports.mjs";
import { binary } from "./binaries.mjs";
import { goModuleFolder } from "./go.mjs";
import { buildProgram } from "./programs/build.mjs";
import { coreCases, runProgram, Score, startServer, stopServer } from "./programs/harness.mjs";

const program = buildProgram("grpc-test-client");
const certificates = join(goModuleFolder("google.golang.org/grpc", "judges"), "testdata");
const score = new Score();
for (const tls of [false, true]) {
  const [port] = await freePorts(1);
  const serverFlags = [`--port=${port}`];
  const clientFlags = ["--server_host=127.0.0.1", `--server_port=${port}`];
  if (tls) {
    serverFlags.push(
      "--use_tls=true",
      `--tls_cert_file=${join(certificates, "server1.pem")}`,
      `--tls_key_file=${join(certificates, "server1.key")}`,
    );
    clientFlags.push(
      "--use_tls=true",
      `--ca_file=${join(certificates, "ca.pem")}`,
      "--server_host_override=foo.test.google.fr",
    );
  }
  const server = await startServer(binary("grpc-interop-server"), serverFlags, port);
  try {
    for (const name of coreCases) {
      const args = [program, ...clientFlags, `--test_case=${name}`];
      const { code, output } = await runProgram(process.execPath, args);
      score.add(`${name}${tls ? " (TLS)" : ""}`, code === 0, output);
    }
  } finally {
    await stopServer(server);
  }
}
score.finish();
