// Notifies the collection pacer that buffers are being allocated, so that it need not poll.

import { type Channel, channel } from "node:diagnostics_channel";

/** Gets a message for each new slab of a memtable and each large run of watch events. */
export const bufferGrowth: Channel = channel("portal:buffer-growth");
