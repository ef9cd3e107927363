// The one file that reads the process: arguments, environment, streams and signals become plain values
// here and go to the command that was asked for. Loads no more than that command needs.

import type { ServerEnd, ServerIo, StartServer } from "./cli/server/server-command.ts";
import { toolName } from "./cli/tool-name.ts";
import { installation } from "./io/installation.ts";
import { closeDeadTerminalsOnExit, ignoresHangups } from "./io/runtime/hangup.ts";
import { setProcessName } from "./io/runtime/process-name.ts";
import type { ServerInterceptor } from "./rpc/grpc/types.ts";
import type { Program } from "./store/config/server-config.ts";

const [command, ...rest] = process.argv.slice(2);

// Whoever started this process with a channel to it, as `npm start` does, takes it along when he ends.
if (process.send) process.once("disconnect", () => process.kill(process.pid, "SIGTERM"));

closeDeadTerminalsOnExit();
const outlivesTerminal = ignoresHangups(process.env);
if (outlivesTerminal) process.on("SIGHUP", () => {});

void main();

async function main(): Promise<void> {
  if (command === "etcd") setProcessName("etcd", rest);
  const proxies = ["gateway", "grpc-proxy"];
  if (command === "etcd" && proxies.includes(rest[0] ?? ""))
    await serveProxy(rest[0], rest.slice(1));
  else if (command === "etcd") await serve("etcd", rest);
  else if (proxies.includes(command ?? "")) await serveProxy(command, rest);
  else if (command === "server") await serve("portal", rest);
  else {
    const { runCli } = await import("./cli/cli.ts");
    await runCli(process.argv.slice(2), tool);
  }
}

async function serve(program: Program, argv: readonly string[]): Promise<void> {
  const [{ runServer }, { startServer }] = await Promise.all([
    import("./cli/server/server-command.ts"),
    import("./store/server/start-server.ts"),
  ]);
  const { GOFAIL_HTTP, GOFAIL_FAILPOINTS } = process.env;
  if (GOFAIL_HTTP || GOFAIL_FAILPOINTS) {
    const { serveFailpoints } = await import("./cli/server/failpoint-endpoint.ts");
    await serveFailpoints(process.env, {
      die: () => process.kill(process.pid, "SIGKILL"),
      write: (line) => process.stderr.write(line),
    });
  }
  const interceptors = await headerTraces();
  const start: StartServer = (config, log, options) =>
    startServer(config, log, { ...options, interceptors });
  finish(await runServer(program, argv, start, processIo()));
}

async function headerTraces(): Promise<readonly ServerInterceptor[]> {
  if (process.env.GODEBUG === undefined) return [];
  const { asksForHeaderTrace, headerTrace } = await import("./store/api/http/header-trace.ts");
  if (!asksForHeaderTrace(process.env.GODEBUG)) return [];
  return [headerTrace((line) => process.stderr.write(line))];
}

async function serveProxy(name: string | undefined, argv: readonly string[]): Promise<void> {
  if (name === "gateway") {
    const { runGateway } = await import("./cli/server/gateway-command.ts");
    finish(await runGateway(argv, processIo()));
  } else {
    const { runGrpcProxy } = await import("./cli/server/grpc-proxy-command.ts");
    finish(await runGrpcProxy(argv, processIo()));
  }
}

function tool(): string {
  return toolName({ path: installation.commandPath(), environment: process.env });
}

function processIo(): ServerIo {
  // Unheard, the error of a full disk or of a reader that left ends the process. Each line is tried afresh.
  for (const stream of [process.stdout, process.stderr]) stream.on("error", () => {});
  return {
    environment: process.env,
    stdout: process.stdout,
    stderr: process.stderr,
    tool: tool(),
    onSignal: (signal, listener) => {
      if (signal !== "SIGHUP" || !outlivesTerminal) process.on(signal, listener);
    },
    uptimeMs: () => process.uptime() * 1000,
    tellReady: (facts) => process.send?.(facts, () => undefined),
  };
}

/** A signal that ended the server ends the process in its own way, as etcd's parent expects. */
function finish(end: ServerEnd): void {
  if ("exitCode" in end) process.exit(end.exitCode);
  // The first process of a container is not ended by signals that it does not handle.
  if (process.pid === 1) process.exit(0);
  process.removeAllListeners(end.signal);
  process.kill(process.pid, end.signal);
}
