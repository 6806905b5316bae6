import type { Verdicts } from "./verdict.ts";

/** The verdicts of all areas. */
export const verdicts: Verdicts = {};
