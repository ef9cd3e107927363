// 16×16 line icons, drawn in the current text colour. They are decorative and hidden from screen
// readers.

const paths = {
  cluster:
    "M8 2.5v3M3.8 11.5 6.6 8.8M12.2 11.5 9.4 8.8M8 9.5a2 2 0 1 0 0-4 2 2 0 0 0 0 4ZM3 14a1.5 1.5 0 1 0 0-3 1.5 1.5 0 0 0 0 3ZM13 14a1.5 1.5 0 1 0 0-3 1.5 1.5 0 0 0 0 3Z",
  load: "M3 13.5v-4M6.3 13.5v-11M9.7 13.5V6M13 13.5V11",
  keys: "M5.5 10.5a3 3 0 1 0 0-6 3 3 0 0 0 0 6ZM8.5 7.5H14M12 7.5V10",
  workers: "M2.5 3.5h11v3h-11zM2.5 9.5h11v3h-11zM5 5h.01M5 11h.01",
  agents: "M2.5 3h11v7.5h-11zM6 13.5h4M8 10.5v3",
  deployments: "M8 13.5v-8M4.5 8.5 8 5l3.5 3.5M3 2.5h10",
  leases: "M8 14A5.5 5.5 0 1 0 8 3a5.5 5.5 0 0 0 0 11ZM8 5.8v2.7l1.8 1.2M6.5 1.5h3",
  locks: "M3.5 7.5h9v6h-9zM5.5 7.5V5a2.5 2.5 0 0 1 5 0v2.5",
  events: "M2.5 8.5h2.7l1.6-4.5 2.6 8 1.6-3.5h2.5",
  users: "M8 7.5a2.5 2.5 0 1 0 0-5 2.5 2.5 0 0 0 0 5ZM3 13.5a5 4 0 0 1 10 0",
  roles: "M8 2 3 3.8v4c0 3 2 5 5 6.2 3-1.2 5-3.2 5-6.2v-4ZM6 8l1.5 1.5L10 6.5",
  maintenance: "M2 6h12v7H2zM5.5 6V3.5h5V6M2 9h12M8 8v2",
  menu: "M2.5 4h11M2.5 8h11M2.5 12h11",
  folder: "M2 4.5V13h12V5.5H8L6.5 4H2.5Z",
  key: "M4 2.5h5.5L12 5v8.5H4zM6 8h4M6 10.5h4",
  copy: "M5.5 5.5h8v8h-8zM10.5 5.5v-3h-8v8h3",
  back: "M9.5 3.5 5 8l4.5 4.5",
  download: "M8 2.5v8M4.5 7 8 10.5 11.5 7M3 13.5h10",
  upload: "M8 10.5v-8M4.5 6 8 2.5 11.5 6M3 13.5h10",
  plus: "M8 3.5v9M3.5 8h9",
  light:
    "M8 10.5a2.5 2.5 0 1 0 0-5 2.5 2.5 0 0 0 0 5ZM8 1.5v1.2M8 13.3v1.2M1.5 8h1.2M13.3 8h1.2M3.4 3.4l.9.9M11.7 11.7l.9.9M3.4 12.6l.9-.9M11.7 4.3l.9-.9",
  dark: "M13 9.5A5.5 5.5 0 0 1 6.5 3 5.5 5.5 0 1 0 13 9.5Z",
  system: "M2.5 3.5h11v7h-11zM5.5 13h5",
  search: "M7 11.5a4.5 4.5 0 1 0 0-9 4.5 4.5 0 0 0 0 9ZM10.3 10.3l3.2 3.2",
  close: "M4 4l8 8M12 4l-8 8",
} as const;

export type IconName = keyof typeof paths;

export function Icon({ name }: { readonly name: IconName }) {
  return (
    <svg class="icon" viewBox="0 0 16 16" aria-hidden="true">
      <path d={paths[name]} />
    </svg>
  );
}

/** Portal's logo, an open door. */
export function Logo() {
  return (
    <svg class="mark" viewBox="0 0 16 16" aria-hidden="true">
      <path d="M3 14.5V7a5 5 0 0 1 10 0v7.5Z" />
      <path class="door" d="M6 14.5V7.2a2.6 2.6 0 0 1 2.6-2.6V14.5Z" />
    </svg>
  );
}
