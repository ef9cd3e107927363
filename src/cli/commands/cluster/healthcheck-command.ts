// Defines `portal healthcheck`, the health check of the container image.

import type { Command } from "commander";
import { errorText } from "../../../base/error-text.ts";
import { OperationError, UsageError } from "../../../base/operation-error.ts";
import { type Cli, type CommandRun, clientCommand } from "../../context/command-run.ts";

export function healthcheckCommand(cli: Cli, program: Command): Command {
  return clientCommand(cli, program, {
    usage: "healthcheck",
    summary: "Check that the member or Transfer in this container is ready",
    details:
      "For a member, runs the checks of /readyz. Needs no address, certificate or password. The server must run on Linux with PORTAL_HEALTHCHECK=1, as it does in the image. To check any other member, use `portal endpoint health`.",
    examples: ["portal healthcheck"],
    action: checkReadiness,
  });
}

async function checkReadiness(run: CommandRun, args: readonly string[]): Promise<void> {
  if (args.length > 0) throw new UsageError("healthcheck takes no arguments");
  const { askHealthSocket } = await import("../../../io/net/health-socket.ts");
  const failures = await askHealthSocket(run.globals.commandTimeoutMs).catch((error) => {
    // The system's message would quote the socket's name, which starts with a NUL byte.
    throw new OperationError(
      `no member or Transfer answers in this container: ${error.code ?? errorText(error)}`,
      "a member answers once it has started and found a quorum, if it runs with PORTAL_HEALTHCHECK=1",
    );
  });
  if (failures.length > 0)
    throw new OperationError(`the member is not ready: ${failures.join("; ")}`);
  await run.cli.print("ready\n");
}
