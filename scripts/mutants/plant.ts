import { registerHooks } from "node:module";
import type { Mutant } from "./sample.ts";

/**
 * A preload hook that applies the mutants in `SKEIN_MUTANTS` to source files as they are loaded.
 */
const mutants: readonly Mutant[] = JSON.parse(process.env["SKEIN_MUTANTS"] ?? "[]");
const lastFirst = mutants.toSorted((a, b) => b.start - a.start);

registerHooks({
  load(url, context, next) {
    const loaded = next(url, context);
    const here = lastFirst.filter(({ file }) => url.endsWith(`/${file}`));
    if (here.length === 0) return loaded;
    const source = here.reduce(
      (text, { start, end, replacement }) => text.slice(0, start) + replacement + text.slice(end),
      String(loaded.source),
    );
    return { ...loaded, source };
  },
});
