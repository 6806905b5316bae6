/**
 * The terminal UI: renders the screens of `ui/model` as text frames, and handles keys. Terminal IO
 * is in `io/`.
 */

export { runView } from "./run.ts";
export type { ShellTarget } from "./sheet.ts";
export type { Report } from "./visit.ts";
