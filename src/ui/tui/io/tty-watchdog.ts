// Restores the terminal if the process is killed by SIGKILL, which no handler can catch.

import { spawn, spawnSync } from "node:child_process";

/**
 * Restores the terminal if the pipe closes without a line. If signals are enabled again, a shell
 * has taken over, and its settings are left alone.
 */
const script = `read -r _ && exit
printf %s "$2" >&3
case $(stty -a <&3) in *-isig*) stty "$1" <&3 ;; esac`;

/**
 * Starts a shell that writes `undo` to the terminal if this process dies. Call it before changing
 * the terminal. Returns a function that dismisses it.
 */
export function startTtyWatchdog(undo: string): () => void {
  const settings = spawnSync("stty", ["-g"], { stdio: [0, "pipe", "ignore"], encoding: "utf8" });
  // Detached, so that a signal to the whole job does not reach it.
  const watchdog = spawn(
    "/bin/sh",
    ["-c", script, "skein-ui", settings.stdout?.trim() ?? "", undo],
    {
      stdio: ["pipe", "ignore", "ignore", 1],
      detached: true,
    },
  );
  // The UI works without the watchdog.
  watchdog.on("error", () => undefined);
  watchdog.stdin?.on("error", () => undefined);
  watchdog.unref();
  return () => void watchdog.stdin?.end("\n");
}
