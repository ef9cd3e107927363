// The key browser. One level of keys is listed on the left, and the selected key is shown on the
// right. When no key is selected, the right side shows live changes under the prefix. A phone shows
// one side at a time.

import { useLayoutEffect, useState } from "preact/hooks";
import { Header } from "../components/header.tsx";
import { Icon } from "../components/icon.tsx";
import { goTo, linkTo } from "../lib/route.ts";
import { listenForShortcuts } from "../lib/shortcuts.ts";
import { usePermissions } from "../lib/use-permissions.ts";
import { KeyPanel } from "./key-panel.tsx";
import { LevelList } from "./level-list.tsx";
import { LiveChanges } from "./live-changes.tsx";
import { NewKey } from "./new-key.tsx";
import { PrefixField } from "./prefix-field.tsx";

interface KeysPageProps {
  readonly prefix: string;
  readonly selected: string | undefined;
}

export function KeysPage({ prefix, selected }: KeysPageProps) {
  const [isNewOpen, setNewOpen] = useState(false);
  const { mayWriteSome } = usePermissions();
  const [changes, setChanges] = useState({ own: 0, others: 0 });
  useLayoutEffect(
    () =>
      listenForShortcuts({
        n: () => setNewOpen(true),
        Escape: () => selected !== undefined && goTo(linkTo(["keys"], { prefix })),
      }),
    [prefix, selected],
  );
  const changed = () => setChanges(({ own, others }) => ({ own: own + 1, others }));
  const seen = () => setChanges(({ own, others }) => ({ own, others: others + 1 }));
  return (
    <>
      <Header title="Keys">
        {mayWriteSome && (
          <button type="button" class="primary" onClick={() => setNewOpen(true)}>
            <Icon name="plus" /> New key
          </button>
        )}
      </Header>
      <div class={`keys-page${selected === undefined ? "" : " has-key"}`}>
        <section class="card level" aria-label="Key list">
          <PrefixField prefix={prefix} />
          <LevelList prefix={prefix} selected={selected} changes={changes} onChanged={changed} />
        </section>
        {selected === undefined ? (
          <LiveChanges key={prefix} prefix={prefix} onChanged={seen} />
        ) : (
          <KeyPanel key={selected} name={selected} prefix={prefix} onChanged={changed} />
        )}
      </div>
      {isNewOpen && mayWriteSome && (
        <NewKey prefix={prefix} onClose={() => setNewOpen(false)} onChanged={changed} />
      )}
    </>
  );
}
