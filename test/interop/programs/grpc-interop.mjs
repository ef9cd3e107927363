// The cases and command-line flags of gRPC's interop tests, which grpc-go's programs and Portal's share.
import { join } from "node:path";
import { freePorts } from "../../support/free-ports.mjs";
import { spawnServer } from "../../support/servers.mjs";
import { goModuleFolder } from "../go.mjs";
import { waitUntilListening } from "./run-program.mjs";

export const coreCases = [
  "empty_unary",
  "large_unary",
  "client_streaming",
  "server_streaming",
  "ping_pong",
  "empty_stream",
  "custom_metadata",
  "status_code_and_message",
  "special_status_message",
  "unimplemented_method",
  "unimplemented_service",
  "cancel_after_begin",
  "cancel_after_first_response",
  "timeout_on_sleeping_server",
  "rpc_soak",
  "channel_soak",
];
export const compressionCases = [
  "client_compressed_unary",
  "client_compressed_streaming",
  "server_compressed_unary",
  "server_compressed_streaming",
];
export const transports = [
  ["without TLS", false],
  ["with TLS", true],
];

/** Starts an interop server, and resolves to the flags that connect a client to it and to `stop`. */
export async function startInteropServer(command, hasTls) {
  const [port] = await freePorts(1);
  const serverFlags = [`--port=${port}`];
  const clientFlags = ["--server_host=127.0.0.1", `--server_port=${port}`];
  if (hasTls) {
    const certificates = join(goModuleFolder("google.golang.org/grpc", "judges"), "testdata");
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
  const server = spawnServer({ command: [...command, ...serverFlags] });
  await waitUntilListening(server, port);
  return { clientFlags, stop: () => server.kill() };
}
