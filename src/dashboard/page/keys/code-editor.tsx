// A CodeMirror editor as a component. It keeps its own text, so remount it to load another one.

import { useLayoutEffect, useRef } from "preact/hooks";
import { Loading } from "../components/loading.tsx";
import { FailureNotice } from "../components/notice.tsx";
import { useModule } from "../lib/use-module.ts";
import type { Editor, EditorOptions } from "./code-mirror.ts";
import type { Syntax } from "./syntax.ts";

export function CodeEditor(props: EditorOptions & { readonly syntax: Syntax }) {
  const { module, failure } = useModule(() => import("./code-mirror.ts"));
  const host = useRef<HTMLDivElement>(null);
  const editor = useRef<Editor | undefined>(undefined);
  const latest = useRef(props);
  latest.current = props;
  useLayoutEffect(() => {
    if (!module || !host.current) return;
    editor.current = module.createEditor(host.current, {
      text: props.text,
      label: props.label,
      onChange: (text, edits) => latest.current.onChange(text, edits),
      onSave: () => latest.current.onSave(),
      onCancel: () => latest.current.onCancel(),
    });
    return () => editor.current?.destroy();
  }, [module]);
  useLayoutEffect(() => editor.current?.setSyntax(props.syntax), [module, props.syntax]);
  if (failure) return <FailureNotice failure={failure} />;
  return module ? <div ref={host} class="code-editor" /> : <Loading text="Loading the editor" />;
}
