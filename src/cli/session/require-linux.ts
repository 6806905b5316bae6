import { CliError } from "./cli-error.ts";

/** Refuses a command that would make this host a node, on a system where only the CLI works. */
export function requireLinux(): void {
  if (process.platform === "linux") return;
  throw new CliError(
    "usage",
    "Only a Linux host can be a node. To set up servers from here: skein node add ssh://HOST",
  );
}
