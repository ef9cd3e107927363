// Portal's logo, an open door.

export function Logo() {
  return (
    <svg class="mark" viewBox="0 0 16 16" aria-hidden="true">
      <path d="M3 14.5V7a5 5 0 0 1 10 0v7.5Z" />
      <path class="door" d="M6 14.5V7.2a2.6 2.6 0 0 1 2.6-2.6V14.5Z" />
    </svg>
  );
}
