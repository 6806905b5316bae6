/**
 * The terminal UI: renders the screens of `ui/model` as text frames, and handles keys. Terminal IO
 * is in `io/`.
 */

export { runTui } from "./run.ts";
export type { ShellTarget } from "./screen-content.ts";
export type { CliReport } from "./screen-state.ts";
