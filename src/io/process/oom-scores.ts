// Ranks the agent's children for Linux's OOM killer, which kills the process with the most memory
// after adding oom_score_adj thousandths of the machine's memory to each.
//
// - Portal's services have -500 from their units, because every site depends on them. A service that
//   leaks can still be killed, which -1000 would prevent.
// - Apps have 0, as they would in units of their own. A higher score would sacrifice them for any
//   other program on the machine.
// - Builds have 500, because a failed build leaves the site running.
//
// Children inherit the score. Any process may raise its own, but lowering needs CAP_SYS_RESOURCE.
// If an operator has given the agent another score than that of its unit, apps keep inheriting it.

import { readFile, writeFile } from "node:fs/promises";

export type OomRole = "service" | "app" | "build";

const scores: Readonly<Record<OomRole, number>> = { service: -500, app: 0, build: 500 };

/** Never rejects, because a process also works without its score. `proc` is for tests. */
export async function setOomRole(pid: number, role: OomRole, proc = "/proc"): Promise<void> {
  if (role !== "build" && !(await isService(proc))) return;
  await writeFile(`${proc}/${pid}/oom_score_adj`, String(scores[role])).catch(() => undefined);
}

/** Gives an app's score to a command that is not held, and could fork before `setOomRole`. */
export async function withAppScore(command: readonly string[], proc = "/proc") {
  if (!(await isService(proc))) return command;
  const script = `echo ${scores.app} 2>/dev/null >"$0/self/oom_score_adj"; exec "$@"`;
  return ["/bin/sh", "-c", script, proc, ...command];
}

async function isService(proc: string): Promise<boolean> {
  const own = await readFile(`${proc}/self/oom_score_adj`, "utf8").catch(() => undefined);
  return Number(own) === scores.service;
}
