// Opens the sockets of instances on the real machine, and gives each to the user of its instance.
// The path is the same as in earlier releases, so adopted instances reconnect to a protected socket.

import { allowTraversal } from "../../../io/disk/directory-access.ts";
import { systemDisk as disk } from "../../../io/disk/disk.ts";
import { systemNetwork as network } from "../../../io/net/network.ts";
import type { SocketFolder } from "../../../io/net/socket-folder.ts";
import { giveToUser } from "../../../io/process/app-users.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { delay } from "../../../io/time/delay.ts";
import type { AgentDirectory } from "../directory/agent-directory.ts";
import { channelsIn, type OpenChannel } from "./worker-channel.ts";

const retryMs = 1_000;

export function ownedChannels(
  { path, secret }: Pick<AgentDirectory, "path" | "secret">,
  sockets: SocketFolder,
  clock: Clock,
): OpenChannel {
  const open = channelsIn({ folder: sockets.path, secret }, { network, disk });
  return async (options) => {
    const { user } = options;
    await sockets.ensure();
    // Workers that run as other users must be able to traverse the directories above their sockets.
    if (user !== undefined) await Promise.all([path, sockets.path].map(allowTraversal));
    const channel = await open(options);
    await sockets.restrict(channel.path);
    const give = async () =>
      user === undefined ||
      (await giveToUser(channel.path, user).catch(() => undefined)) !== undefined;
    if (await give()) return channel;
    // The start of the instance reports a missing user. The socket outlives that attempt, so it
    // changes hands as soon as the user exists.
    const closed = new AbortController();
    const retries = (async () => {
      do await delay(clock, retryMs, closed.signal);
      while (!closed.signal.aborted && !(await give()));
    })();
    const close = channel.close.bind(channel);
    // A late change of owner must not reach the next socket at this path.
    channel.close = () => {
      closed.abort();
      return retries.then(close);
    };
    return channel;
  };
}
