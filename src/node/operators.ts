import { chmod } from "node:fs/promises";
import { dirname } from "node:path";
import { type Logger, messageOf } from "../lib/index.ts";
import { runTool } from "../lib/io/run-tool.ts";
import type { Settings } from "./settings.ts";

/**
 * Opens a socket to those who may give orders without sudo. The operator owns it, since a new
 * group counts only from the next login on. One who was deleted keeps no daemon from starting.
 */
export async function shareSocket(
  path: string,
  { operator, operatorGroup }: Pick<Settings, "operator" | "operatorGroup">,
  logger: Logger,
): Promise<void> {
  const warn = (error: unknown) =>
    logger.warn({ path, reason: messageOf(error) }, "the socket is not shared");
  await chmod(dirname(path), 0o711);
  // Node cannot look up names of users.
  if (operator !== undefined) await runTool("chown", [operator, path]).catch(warn);
  if (operatorGroup === undefined) return;
  await runTool("chgrp", [operatorGroup, path]).then(() => chmod(path, 0o660), warn);
}
