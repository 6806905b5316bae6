import { chmod } from "node:fs/promises";
import { dirname } from "node:path";
import { type Logger, messageOf } from "../lib/index.ts";
import { runTool } from "../lib/io/run-tool.ts";
import type { Settings } from "./settings.ts";

/**
 * Grants the operator user and group access to the API socket without sudo. The user becomes its
 * owner, because a new group membership applies only after the next login. A deleted account causes
 * only a warning.
 */
export async function grantSocketAccess(
  path: string,
  { operator, operatorGroup }: Pick<Settings, "operator" | "operatorGroup">,
  logger: Logger,
): Promise<void> {
  const warn = (error: unknown) =>
    logger.warn(
      { path, reason: messageOf(error) },
      "cannot grant operator access to the socket; check --operator and --operator-group",
    );
  await chmod(dirname(path), 0o711);
  // Node cannot resolve user names.
  if (operator !== undefined) await runTool("chown", [operator, path]).catch(warn);
  if (operatorGroup === undefined) return;
  await runTool("chgrp", [operatorGroup, path]).then(() => chmod(path, 0o660), warn);
}
