// The tour replaces this file to get a new version of the code.
export const version = "one";
