import { describe, expect, it } from "vitest";
import { runStatefulSet } from "./statefulset-command.ts";

/** No test gets as far as contacting this address. */
const inPod = { KUBERNETES_SERVICE_HOST: "127.0.0.1", KUBERNETES_SERVICE_PORT: "1" };
const pod = "--name=db-0 --initial-advertise-peer-urls=http://db-0.invalid:2380";

async function run(line: string, environment: Record<string, string> = inPod) {
  let output = "";
  const stream = { write: (text: string) => (output += text) };
  const io = { environment, stdout: stream, stderr: stream, tool: "portal" };
  const exit = await runStatefulSet(line.split(" "), { ...io, onSignal() {}, uptimeMs: () => 0 });
  return { ...exit, output };
}

describe("portal statefulset", () => {
  it("lists its flags", async () => {
    const output = expect.stringContaining("--cluster-record");
    expect(await run("--help", {})).toEqual({ exitCode: 0, output });
  });

  it("refuses to run outside a pod", async () => {
    const output = expect.stringContaining("not a Kubernetes pod");
    expect(await run("start --cluster-record=r", {})).toEqual({ exitCode: 1, output });
  });

  it.each([
    ["replace-pods --cluster-record=r", "needs the StatefulSet's name"],
    [
      "replace-pods --cluster-record=r --service-account-dir=missing -- db",
      "Cannot read statefulsets/db",
    ],
    ["start", "--cluster-record is required"],
    ["start --cluster-recrod=r", "Did you mean --cluster-record?"],
    ["start --cluster-record=r -- --name=db", "is not the name of a StatefulSet's pod"],
    [`start --cluster-record=r -- ${pod} --force-new-cluster`, "--force-new-cluster cannot be"],
    [`start --cluster-record=r -- ${pod} --wal-dir=wal`, "--wal-dir cannot be"],
    [
      `start --cluster-record=r -- ${pod} --initial-cluster=a=http://a.invalid:2380`,
      "--initial-cluster cannot be",
    ],
  ])("refuses `%s`", async (line, message) => {
    expect(await run(line)).toEqual({ exitCode: 1, output: expect.stringContaining(message) });
  });
});
