// The CLI's main module. It turns the process's arguments, environment, streams and signals into
// plain values and passes them to the requested command. It imports only the code that the command
// needs.

import { toolName } from "./cli/context/tool-name.ts";
import type { ServerExit, ServerIo, StartServer } from "./cli/server/server-command.ts";
import { installation } from "./io/installation.ts";
import { platform } from "./io/platform/platform.ts";
import { closeDeadTerminalsOnExit, ignoresHangups } from "./io/runtime/hangup.ts";
import { setProcessName } from "./io/runtime/process-name.ts";
import type { ServerInterceptor } from "./rpc/grpc/server-types.ts";
import type { Program } from "./store/config/server-config.ts";

const [command, ...rest] = process.argv.slice(2);

// If the parent opened an IPC channel, as `npm start` does, shut down when the parent exits.
if (process.send) process.once("disconnect", () => platform.raise("SIGTERM"));

// On Windows, Ctrl-C reaches every process of the console at once. `npm start` must stop its children
// in order, so it asks them to ignore that and sends the signal's name as a message.
const getsSignalsAsMessages = process.env.PORTAL_SIGNALS === "messages";
delete process.env.PORTAL_SIGNALS;
if (getsSignalsAsMessages) {
  process.on("SIGINT", () => {});
  process.on("message", (signal) => {
    // A command that does not listen for SIGINT yet must stop too.
    const isInterrupt = signal === "SIGINT" && process.listenerCount(signal) > 1;
    platform.raise(isInterrupt ? "SIGINT" : "SIGTERM");
  });
}

// The kernel drops the signals that PID 1 of a container does not handle, so a command without a
// handler could not be stopped.
if (process.pid === 1) {
  for (const [signal, exitCode] of Object.entries({ SIGINT: 130, SIGTERM: 143 }))
    process.on(signal, () => process.listenerCount(signal) === 1 && process.exit(exitCode));
}

closeDeadTerminalsOnExit();
const outlivesTerminal = ignoresHangups(process.env);
if (outlivesTerminal) process.on("SIGHUP", () => {});

// Operations on a hung disk keep their threads in libuv's pool. The default of four would leave none
// for the log, name resolution and cryptography. libuv reads the variable at the pool's first use.
if (["server", "etcd", "statefulset"].includes(command ?? ""))
  process.env.UV_THREADPOOL_SIZE ||= "32";

void main();

async function main(): Promise<void> {
  if (command === "etcd") setProcessName("etcd", rest);
  const proxies = ["gateway", "grpc-proxy"];
  if (command === "etcd" && proxies.includes(rest[0] ?? ""))
    await serveProxy(rest[0], rest.slice(1));
  else if (command === "etcd") await serve("etcd", rest);
  else if (proxies.includes(command ?? "")) await serveProxy(command, rest);
  else if (command === "server") await serve("portal", rest);
  else if (command === "statefulset") {
    const { runStatefulSet } = await import("./cli/server/statefulset-command.ts");
    await runUntilExit((io) => runStatefulSet(rest, io));
  } else {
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
    const { serveFailpoints } = await import("./store/server/failpoint-endpoint.ts");
    await serveFailpoints(process.env, {
      kill: () => process.kill(process.pid, "SIGKILL"),
      write: (line) => process.stderr.write(line),
    });
  }
  const interceptors = await headerTraces();
  const start: StartServer = (config, log, options) =>
    startServer(config, log, { ...options, interceptors });
  await runUntilExit((io) => runServer(program, argv, start, io));
}

async function headerTraces(): Promise<readonly ServerInterceptor[]> {
  if (process.env.GODEBUG === undefined) return [];
  const { isHeaderTraceEnabled: asksForHeaderTrace, headerTrace } = await import(
    "./store/api/http/header-trace.ts"
  );
  if (!asksForHeaderTrace(process.env.GODEBUG)) return [];
  return [headerTrace((line) => process.stderr.write(line))];
}

async function serveProxy(name: string | undefined, argv: readonly string[]): Promise<void> {
  if (name === "gateway") {
    const { runGateway } = await import("./cli/server/gateway-command.ts");
    await runUntilExit((io) => runGateway(argv, io));
  } else {
    const { runGrpcProxy } = await import("./cli/server/grpc-proxy-command.ts");
    await runUntilExit((io) => runGrpcProxy(argv, io));
  }
}

function tool(): string {
  return toolName({ path: installation.commandPath(), environment: process.env });
}

async function runUntilExit(run: (io: ServerIo) => Promise<ServerExit>): Promise<void> {
  const [{ captureProcessOutputs }, { exitAbruptly }] = await Promise.all([
    import("./io/log/process-outputs.ts"),
    import("./io/runtime/exit-abruptly.ts"),
  ]);
  const logOutputs = captureProcessOutputs();
  const end = await run({ ...processIo(), logOutputs });
  await logOutputs.flush();
  if ("isDiskStalled" in end) exitAbruptly(end.exitCode);
  finish(end);
}

function processIo(): ServerIo {
  return {
    environment: process.env,
    stdout: process.stdout,
    stderr: process.stderr,
    tool: tool(),
    onSignal: (signal, listener) => {
      if (signal === "SIGINT" && getsSignalsAsMessages) return;
      if (signal !== "SIGHUP" || !outlivesTerminal) process.on(signal, listener);
    },
    uptimeMs: () => process.uptime() * 1000,
    notifyReady: (status) => process.send?.(status, () => undefined),
  };
}

/**
 * Exits the process. If a signal stopped the server, the signal is raised again, because etcd's
 * parent processes expect that exit status.
 */
function finish(end: ServerExit): void {
  if ("exitCode" in end) process.exit(end.exitCode);
  // PID 1 in a container ignores signals for which it has no handler.
  if (process.pid === 1) process.exit(0);
  process.removeAllListeners(end.signal);
  platform.raise(end.signal);
}
