// Tracks the inventory. Each order reserves its items once, even if it is retried on another
// instance.
import { compare, op } from "portal-kv";
import { Service, Status, StatusError } from "portal-kv/micro";
import { close, database, log, registry } from "./common.mjs";
import { stock } from "./contracts.mjs";

const left = async (item) => Number((await database.get(`stock/${item}`))?.text ?? 0);
const setLeft = ({ item, count }) => database.put(`stock/${item}`, String(count));

async function reserve({ id, item, count }, { signal }) {
  const [shelf, reservation] = [`stock/${item}`, `reserved/${id}`];
  for (;;) {
    const there = await left(item);
    if (await database.get(reservation)) return;
    if (there < count)
      throw new StatusError(Status.FAILED_PRECONDITION, `Only ${there} of ${item} left`);
    const { succeeded } = await database
      .txn()
      .when(compare.value(shelf, "=", String(there)), compare.missing(reservation))
      .do(op.put(shelf, String(there - count)), op.put(reservation, String(count)))
      .commit({ signal });
    if (succeeded) return;
  }
}

await new Service(stock, { left, setLeft, reserve }, { registry, log }).run();
await close();
