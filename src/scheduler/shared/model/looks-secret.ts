// Guesses from a name or a value that something is secret, although no worker declares it so.
//
// A match hides a value, prints advice, or keeps a value out of a new portal.yaml. It must never
// refuse anything. The rule therefore prefers a false match to a missed secret, and finds its words
// anywhere in a name: SECRET_KEY_BASE, PGPASSWORD and apikey all match, and so does AUTHOR.

const secretWords = /SECRET|PASSW|TOKEN|CREDENTIAL/i;
/** These count only in the names of variables. They are too common in keys, as in "authors/key1". */
const variableWords = /PASS|PWD|KEY|AUTH|PRIVATE|SALT|DSN|WEBHOOK/i;
const urlPassword = /(:\/\/[^/:@\s]*:)[^@\s]{1,1000}@/g;

/** Whether the name of an environment variable, or of a key in the store, suggests a secret. */
export function nameLooksSecret(name: string, kind: "variable" | "key"): boolean {
  return secretWords.test(name) || (kind === "variable" && variableWords.test(name));
}

/** Whether a variable's name, or a password in its value, suggests that it is secret. */
export function looksSecret(name: string, value = ""): boolean {
  return nameLooksSecret(name, "variable") || hasUrlPassword(value);
}

export function hasUrlPassword(text: string): boolean {
  return text.search(urlPassword) >= 0;
}

export function hideUrlPasswords(text: string): string {
  return text.replace(urlPassword, "$1(hidden)@");
}
