import machineCode from "../sandbox/assembly/machine-code.json" with { type: "json" };
import { buildExecutable } from "../sandbox/static-executable.ts";

const pollIntervalMs = 2;

/** A file that shows that the wait is over, by starting with `value`, which has four characters. */
export type ReadyFlag = { readonly path: string; readonly value: string };

/**
 * Generates the program that delays a container's command until its network is set up. It needs
 * nothing from the image, and leaves no process. Its source is `assembly/wait-*.s`. In C:
 *
 *     char *file = the first executable file for argv[1], searching PATH;
 *     if (file == NULL) fail(127);              // At once, so that the daemon notices.
 *     int fd = open(flag.path, O_RDONLY | O_CLOEXEC);
 *     while (pread(fd, text, 4, 0) >= 0 && text != flag.value && attempts-- > 0) usleep(2000);
 *     execve(file, argv + 1, environ);
 *     fail(1);                                  // With the message and status of runc.
 */
export function buildWaitExecutable(
  architecture: string,
  flag: ReadyFlag,
  timeoutMs: number,
): Buffer | undefined {
  const attempts = Buffer.alloc(4);
  attempts.writeUInt32LE(Math.ceil(timeoutMs / pollIntervalMs));
  const data = Buffer.concat([attempts, Buffer.from(`${flag.value}${flag.path}\0`)]);
  return buildExecutable(architecture, machineCode.wait, data);
}
