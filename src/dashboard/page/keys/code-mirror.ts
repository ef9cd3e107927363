// Sets up CodeMirror. The page loads this module on demand, because it is larger than all the rest.
//
// The editor lives in a shadow tree. There CodeMirror installs its styles as a constructed style sheet,
// whereas in the document it would add a <style> element, which the content security policy forbids.
// Custom properties are inherited into the shadow tree, so the editor follows the page's theme.

import { defaultKeymap, history, historyKeymap } from "@codemirror/commands";
import { json } from "@codemirror/lang-json";
import { yaml } from "@codemirror/lang-yaml";
import {
  bracketMatching,
  HighlightStyle,
  indentOnInput,
  syntaxHighlighting,
} from "@codemirror/language";
import { type Diagnostic, linter, lintGutter } from "@codemirror/lint";
import { search, searchKeymap } from "@codemirror/search";
import { ChangeSet, Compartment, type Extension, Text } from "@codemirror/state";
import { EditorView, highlightSpecialChars, keymap, lineNumbers } from "@codemirror/view";
import { tags } from "@lezer/highlight";
import { invisibleCharacters } from "../lib/visible-text.ts";
import type { TextEdit } from "./edited-text.ts";
import type { Syntax } from "./syntax.ts";
import { findSyntaxError } from "./syntax-error.ts";

/** Longer YAML is checked only when it is saved, because parsing it would interrupt typing. */
const maxLiveYamlLength = 128 * 1024;
const lintDelayMs = 400;

export interface EditorOptions {
  readonly text: string;
  /** The changes to `text` with which the editor starts. */
  readonly edits: readonly TextEdit[];
  readonly label: string;
  /** Receives the whole text, and all changes to `text`. */
  readonly onChange: (text: string, edits: readonly TextEdit[]) => void;
  readonly onSave: () => void;
  readonly onCancel: () => void;
}

export interface Editor {
  setSyntax(syntax: Syntax): void;
  destroy(): void;
}

/** Creates an editor inside `host` and focuses it. */
export function createEditor(host: HTMLElement, options: EditorOptions): Editor {
  const root = host.shadowRoot ?? host.attachShadow({ mode: "open" });
  const language = new Compartment();
  let changes = ChangeSet.of(options.edits, options.text.length);
  const handled = (action: () => void) => () => {
    action();
    return true;
  };
  const view = new EditorView({
    doc: changes.apply(Text.of(options.text.split("\n"))),
    parent: root,
    root,
    extensions: [
      // Tab is left unbound, so that keyboard users can leave the editor.
      keymap.of([
        { key: "Mod-Enter", run: handled(options.onSave) },
        { key: "Ctrl-Enter", run: handled(options.onSave) },
        ...searchKeymap,
        ...historyKeymap,
        ...defaultKeymap,
        { key: "Escape", run: handled(options.onCancel) },
      ]),
      EditorView.contentAttributes.of({ "aria-label": options.label, tabindex: "0" }),
      EditorView.updateListener.of((update) => {
        if (!update.docChanged) return;
        changes = changes.compose(update.changes);
        const edits: TextEdit[] = [];
        changes.iterChanges((from, to, _, __, text) => edits.push({ from, to, insert: `${text}` }));
        options.onChange(update.state.doc.toString(), edits);
      }),
      EditorView.domEventHandlers({ beforeinput: typeOverSelection }),
      EditorView.lineWrapping,
      highlightSpecialChars({ addSpecialChars: invisibleCharacters }),
      lineNumbers(),
      history(),
      search({ top: true }),
      syntaxHighlighting(highlightStyle),
      theme,
      language.of([]),
    ],
  });
  view.focus();
  return {
    setSyntax: (syntax) => view.dispatch({ effects: language.reconfigure(supportFor(syntax)) }),
    destroy: () => view.destroy(),
  };
}

/**
 * Replaces the selection with typed text. If Chromium did that itself, it would try to keep the
 * colour of the selection with a style attribute, which the content security policy forbids.
 */
function typeOverSelection({ inputType, data }: InputEvent, view: EditorView): boolean {
  if (inputType !== "insertText" || data === null) return false;
  // The editor may not have been notified of the latest selection. Only Chromium has this method.
  const latest = (view.root as Partial<Document>).getSelection?.();
  if (view.state.selection.main.empty && latest?.anchorNode && latest.focusNode) {
    const anchor = view.posAtDOM(latest.anchorNode, latest.anchorOffset);
    const head = view.posAtDOM(latest.focusNode, latest.focusOffset);
    if (anchor !== head) view.dispatch({ selection: { anchor, head } });
  }
  if (view.state.selection.main.empty) return false;
  view.dispatch(view.state.replaceSelection(data), {
    userEvent: "input.type",
    scrollIntoView: true,
  });
  return true;
}

function supportFor(syntax: Syntax): Extension {
  if (syntax === "text") return [];
  const lint = ({ state: { doc } }: EditorView): Diagnostic[] => {
    if (syntax === "yaml" && doc.length > maxLiveYamlLength) return [];
    const problem = findSyntaxError(doc.toString(), syntax);
    if (!problem) return [];
    const from = Math.min(problem.offset ?? 0, doc.length);
    return [{ from, to: doc.lineAt(from).to, severity: "error", message: problem.message }];
  };
  return [
    syntax === "json" ? json() : yaml(),
    indentOnInput(),
    bracketMatching(),
    linter(lint, { delay: lintDelayMs }),
    lintGutter(),
  ];
}

const highlightStyle = HighlightStyle.define([
  { tag: tags.propertyName, color: "var(--accent)" },
  { tag: tags.string, color: "var(--good)" },
  { tag: [tags.number, tags.bool, tags.null], color: "var(--warn)" },
  { tag: [tags.labelName, tags.typeName, tags.keyword], color: "var(--line-3)" },
  { tag: [tags.comment, tags.meta], color: "var(--muted)" },
]);

const control = {
  border: "1px solid var(--line)",
  borderRadius: "4px",
  background: "var(--card)",
  color: "var(--text)",
  fontSize: "12px",
};

const theme = EditorView.theme({
  "&": { maxHeight: "50vh", background: "var(--card)", fontSize: "12.5px" },
  "&.cm-focused": { outline: "none" },
  ".cm-scroller": { overflow: "auto", fontFamily: "var(--mono)", lineHeight: "1.55" },
  ".cm-content": { minHeight: "130px", caretColor: "var(--text)" },
  ".cm-gutters": { border: "none", background: "var(--ground)", color: "var(--muted)" },
  ".cm-specialChar": { color: "var(--bad)" },
  ".cm-panels, .cm-tooltip": { background: "var(--raised)", color: "var(--text)" },
  ".cm-panels.cm-panels-top, .cm-tooltip": { borderColor: "var(--line)" },
  ".cm-button, .cm-button:active, .cm-textfield": control,
  ".cm-panel.cm-search [name=close]": { color: "var(--muted)" },
  ".cm-searchMatch": { background: "var(--mark)" },
});
