/**
 * The terminal UI: renders the screens of `ui/model` as text frames, and handles keys. Terminal IO
 * is in `io/`.
 */

export { runTui } from "./run.ts";
export type { ShellTarget } from "./sheet.ts";
export type { CliReport } from "./visit.ts";
