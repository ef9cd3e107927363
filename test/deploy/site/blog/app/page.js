// This is a client component, so a change to it renames one of the page's scripts.
"use client";

export default function Page() {
  return "version-1";
}
