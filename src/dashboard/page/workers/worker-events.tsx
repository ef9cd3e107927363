// The events of one worker from the last day.

import type { EventList as Events } from "../../../scheduler/transfer/api.ts";
import { Empty } from "../components/empty.tsx";
import { FailureNotice } from "../components/notice.tsx";
import { withQuery } from "../lib/request.ts";
import { useResource } from "../lib/use-resource.ts";
import { EventList } from "../scheduler/event-list.tsx";

export function WorkerEvents({ name }: { readonly name: string }) {
  const url = withQuery("/manage/events", { worker: name, limit: 200 });
  const { value, failure } = useResource<Events>(url, 3_000);
  if (!value) return <FailureNotice failure={failure} />;
  if (value.events.length === 0) return <Empty title="No events in the last day" />;
  return <EventList events={value.events} />;
}
