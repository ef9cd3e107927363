// Makes invisible characters in stored text visible. A bidirectional control could otherwise reorder
// what the user reads, and two different values could look the same.

/**
 * Matches control characters other than tab, CR and LF, bidirectional controls and zero-width
 * spaces. The zero-width joiners are left alone, because emoji and several scripts need them.
 */
export const invisibleCharacters =
  /[^\P{Cc}\t\r\n]|[\p{Bidi_Control}\u00ad\u200b\u2028\u2029\u2060\ufeff]/gu;

/** Replaces each invisible character with its code point, such as "⟨U+202E⟩". */
export function visibleText(text: string): string {
  return text.replace(invisibleCharacters, (character) => {
    return `⟨U+${character.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0")}⟩`;
  });
}
