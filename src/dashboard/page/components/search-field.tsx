// The search field of a list page. The `/` shortcut focuses it.

import { Icon } from "./icon.tsx";

interface SearchFieldProps {
  readonly value: string;
  readonly label: string;
  readonly onInput: (value: string) => void;
}

export function SearchField({ value, label, onInput }: SearchFieldProps) {
  return (
    <label class="search">
      <Icon name="search" />
      <input
        data-search
        type="search"
        value={value}
        placeholder={label}
        aria-label={`Search: ${label}`}
        spellcheck={false}
        onInput={(event) => onInput(event.currentTarget.value)}
        onKeyDown={(event) => event.key === "Escape" && event.currentTarget.blur()}
      />
    </label>
  );
}
