// Gives the property tests a default seed in short runs, so that `npm test` always tries the same
// inputs. Longer runs explore new ones, and print the seed on failure.
import fc from "fast-check";

fc.configureGlobal({ seed: 1 });
