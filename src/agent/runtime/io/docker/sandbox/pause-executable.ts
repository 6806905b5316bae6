import machineCode from "./assembly/machine-code.json" with { type: "json" };
import { buildExecutable } from "./static-executable.ts";

/**
 * Generates the only process of a sandbox, so that pods need neither a registry nor a binary in the
 * package. Its source is `assembly/pause-*.s`. In C, it is:
 *
 *     signal(SIGCHLD, SIG_IGN);             // The kernel then reaps the orphans that it adopts.
 *     sigset_t set = { SIGINT, SIGTERM };
 *     sigprocmask(SIG_BLOCK, &set, NULL);   // Unless blocked, they are dropped for process 1.
 *     while (sigwaitinfo(&set, NULL) < 0);
 *     _exit(0);
 */
export function buildPauseExecutable(architecture: string): Buffer | undefined {
  return buildExecutable(architecture, machineCode.pause);
}
