// The limits that both the dashboard's server and its page apply. See docs/reference/dashboard.md.

/** Maximum size of an uploaded value. The store's own request limit is usually lower. */
export const maxUploadBytes = 10 * 1024 * 1024;

/** Maximum length of the text to search for. */
export const maxSearchLength = 200;

/** A longer value is truncated for display and comparison, and cannot be edited. */
export const maxShownValueBytes = 1024 * 1024;
