// The frame that the Users and Roles pages share: the state of authentication, the search field and
// the notices for a list that is empty, partial or refused.

import type { ComponentChildren } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import type { AccessView } from "../../admin-api.ts";
import { SearchField } from "../components/controls.tsx";
import type { DialogEvents } from "../components/dialog.tsx";
import { Header } from "../components/header.tsx";
import { Icon } from "../components/icon.tsx";
import { Empty, FailureNotice, Loading, Notice } from "../components/notice.tsx";
import { Pill } from "../components/pill.tsx";
import { formatCount, formatNumberOf } from "../lib/format.ts";
import { withQuery } from "../lib/request.ts";
import { listenForShortcuts } from "../lib/shortcuts.ts";
import { useDebounced } from "../lib/timer-hooks.ts";
import { useResource } from "../lib/use-resource.ts";

export type OpenDialog = (render: (events: DialogEvents) => ComponentChildren) => void;

interface AccessPageProps<View> {
  readonly noun: "user" | "role";
  readonly emptyText: string;
  readonly listed: (view: View) => number;
  readonly newDialog: (events: DialogEvents) => ComponentChildren;
  readonly children: (view: View, open: OpenDialog) => ComponentChildren;
}

const debounceMs = 250;

export function AccessPage<View extends AccessView>(props: AccessPageProps<View>) {
  const { noun, listed, newDialog } = props;
  const [typed, setTyped] = useState("");
  const search = useDebounced(typed, debounceMs);
  const [dialog, setDialog] = useState<{ render: Parameters<OpenDialog>[0] }>();
  const { value, failure, reload } = useResource<View>(withQuery(`/api/${noun}s`, { search }));
  // The previous list stays while a search loads, so that the search field keeps the focus.
  const latest = useRef<View | undefined>(undefined);
  latest.current = failure?.code === "forbidden" ? undefined : (value ?? latest.current);
  const view = latest.current;
  const open: OpenDialog = (render) => setDialog({ render });
  useLayoutEffect(() => listenForShortcuts({ n: () => latest.current && open(newDialog) }), []);
  return (
    <>
      <Header
        title={noun === "user" ? "Users" : "Roles"}
        lead={
          view && (
            <>
              <Pill tone={view.isEnabled ? "good" : "warn"}>
                Authentication is {view.isEnabled ? "on" : "off"}
              </Pill>{" "}
              {formatNumberOf(view.count, noun)}
            </>
          )
        }
      >
        {view && (
          <>
            <SearchField value={typed} onInput={setTyped} label="Name" />
            <button type="button" class="primary" onClick={() => open(newDialog)}>
              <Icon name="plus" /> New {noun}
            </button>
          </>
        )}
      </Header>
      {failure?.code === "forbidden" ? (
        <Notice>
          <strong>You do not have permission to see the {noun}s.</strong> Authentication is on, and
          managing users and roles requires the role root.
        </Notice>
      ) : (
        <FailureNotice failure={failure} isStale={view !== undefined} />
      )}
      {!view && !failure && <Loading />}
      {view?.isEnabled === false && (
        <Notice tone="warn">
          Every client has full access, regardless of these {noun}s. To require a sign-in, create
          the user root and run <code>portal auth enable</code>.
        </Notice>
      )}
      {value?.count === 0 && search === "" && (
        <Empty title={`No ${noun}s`}>{props.emptyText}</Empty>
      )}
      {value?.count === 0 && search !== "" && <p class="hint">No name contains “{search}”.</p>}
      {view && view.count > 0 && props.children(view, open)}
      {view && view.count > listed(view) && (
        <p class="hint list-end">
          Only the first {formatCount(listed(view))} are listed. Search to find the others.
        </p>
      )}
      {dialog?.render({ onChanged: reload, onClose: () => setDialog(undefined) })}
    </>
  );
}
