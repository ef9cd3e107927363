// Renders the toasts in a live region, so that screen readers announce them.

import { useStore } from "../lib/store.ts";
import { dismiss, type Toast, toasts } from "../lib/toasts.ts";
import { Icon } from "./icon.tsx";

export function ToastList() {
  const shown = useStore(toasts);
  return (
    <div class="toasts" role="status" aria-live="polite">
      {shown.map((toast) => (
        <ToastCard key={toast.id} toast={toast} />
      ))}
    </div>
  );
}

function ToastCard({ toast }: { readonly toast: Toast }) {
  const { id, kind, text, hint, action } = toast;
  return (
    <div class={`toast ${kind}`}>
      <p>
        {text}
        {hint && <small>{hint}</small>}
      </p>
      {action && (
        <button
          type="button"
          class="link"
          onClick={() => {
            dismiss(id);
            action.run();
          }}
        >
          {action.label}
        </button>
      )}
      <button
        type="button"
        class="quiet"
        aria-label="Close this message"
        onClick={() => dismiss(id)}
      >
        <Icon name="close" />
      </button>
    </div>
  );
}
