import { spawn, spawnSync } from "node:child_process";

/**
 * Waits for a line, and sets the terminal back if the pipe ends without one. Where a shell has taken
 * the terminal over meanwhile, signals are on again, and its settings are left alone.
 */
const script = `read -r _ && exit
printf %s "$2" >&3
case $(stty -a <&3) in *-isig*) stty "$1" <&3 ;; esac`;

/**
 * Starts a shell that outlives this process by a moment, for the one end that no handler sees:
 * SIGKILL. Call it before the terminal is changed; `undo` is what it then writes there. Returns
 * what dismisses it.
 */
export function startGuardian(undo: string): () => void {
  const settings = spawnSync("stty", ["-g"], { stdio: [0, "pipe", "ignore"], encoding: "utf8" });
  // In a session of its own, so that what kills the whole job does not reach it.
  const guardian = spawn(
    "/bin/sh",
    ["-c", script, "skein-ui", settings.stdout?.trim() ?? "", undo],
    {
      stdio: ["pipe", "ignore", "ignore", 1],
      detached: true,
    },
  );
  // The view works without one.
  guardian.on("error", () => undefined);
  guardian.stdin?.on("error", () => undefined);
  guardian.unref();
  return () => void guardian.stdin?.end("\n");
}
