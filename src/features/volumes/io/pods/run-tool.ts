import { execFile } from "node:child_process";
import type { Abortable } from "../../../../lib/index.ts";

/** Runs a system tool. Unlike a system call, it can be cancelled while a file server hangs. */
export function runTool(
  [tool = "", ...args]: readonly string[],
  { signal }: Abortable,
): Promise<string> {
  return new Promise((resolve, reject) => {
    execFile(tool, args, { signal, killSignal: "SIGKILL" }, (cause, stdout, stderr) => {
      if (cause === null) resolve(stdout);
      else reject(new Error(stderr.split("\n")[0]?.replace(/\.$/, "") || cause.message, { cause }));
    });
  });
}
