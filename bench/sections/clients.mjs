// Measures what applications with etcd's Go client notice while one thing is wrong in a cluster of
// three. Most faults leave the machine nearly idle, so both servers go through them at once. The
// floods follow, for one server at a time.
import { SerialQueue } from "../../dist/src/base/async/serial-queue.js";
import { faults } from "../../test/interop/client-view/faults.mjs";
import { observeFault } from "../../test/interop/client-view/observe-fault.mjs";
import { prepareLoopDisks } from "../../test/support/loop-disk.mjs";

export const title = "What clients notice";
export const isConcurrent = true;

const lightRuns = [];
const floods = new SerialQueue();

export function prepare() {
  const reason = prepareLoopDisks();
  return reason && `Cannot create the members' disks: ${reason}.`;
}

/** Ignores `--scale`, because a shorter fault could not outlast a lease. */
export async function run({ server, record }) {
  const observeAll = async (areFloods) => {
    for (const [name, fault] of Object.entries(faults)) {
      if (Boolean(fault.isFlood) !== areFloods) continue;
      const {
        errors: _,
        slowestOtherMs: __,
        ...figures
      } = await observeFault(fault, { command: server.command });
      record(name, figures);
    }
  };
  lightRuns.push(observeAll(false));
  await lightRuns.at(-1);
  await Promise.allSettled(lightRuns);
  await floods.run(() => observeAll(true));
}
