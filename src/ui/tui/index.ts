/**
 * The terminal view: the places of `views` as frames of text, and what keys do to them. The
 * terminal itself is in `io/`.
 */

export { runView } from "./run.ts";
export type { ShellTarget } from "./sheet.ts";
export type { Report } from "./visit.ts";
