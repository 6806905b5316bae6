// Explains failures that come from a daemon of another release than the CLI's.

import { ResponseError } from "../../api/client/client.ts";
import type { StatusView } from "../../api/contract/index.ts";
import { ApiError, hasReason } from "../../api/contract/problem.ts";
import { compareWithRelease, currentRelease, previousRelease } from "../../lib/releases.ts";
import { CliError } from "./cli-error.ts";
import type { Session } from "./session.ts";

type Daemon = Pick<StatusView, "version" | "node">;

/** Returns the error to report instead, if the command failed because its daemon is too old. */
export async function explainOldDaemon(
  session: Session,
  error: unknown,
): Promise<CliError | undefined> {
  const isMismatch =
    error instanceof ResponseError ||
    hasReason(error, "unknown_route") ||
    hasReason(error, "unknown_field");
  // An unsupported daemon may give no reason.
  const mayBeMismatch = error instanceof ApiError && ["not_found", "invalid"].includes(error.code);
  if (!isMismatch && !mayBeMismatch) return undefined;
  // Without the version, the command's own error is the best one to report.
  const daemon = await fetchDaemon(session).catch(() => undefined);
  if (daemon === undefined) return undefined;
  const needed = isMismatch ? currentRelease : previousRelease;
  return compareWithRelease(daemon.version, needed) < 0 ? oldDaemonError(daemon, error) : undefined;
}

/** @throws CliError if the daemon is from before the previous release. */
export function requireSupportedDaemon(daemon: Daemon): void {
  if (compareWithRelease(daemon.version, previousRelease) < 0) throw oldDaemonError(daemon);
}

/** For a command that saves settings, which would leave out those that this CLI does not know. */
export async function requireKnownSettings(session: Session): Promise<void> {
  const daemon = await fetchDaemon(session);
  requireSupportedDaemon(daemon);
  if (compareWithRelease(daemon.version, currentRelease) <= 0) return;
  throw new CliError(
    "conflict",
    `${daemon.node.name} runs Skein ${daemon.version}, so this CLI of ${currentRelease} could leave out newer settings. Upgrade the CLI.`,
  );
}

async function fetchDaemon({ client, signal }: Session): Promise<Daemon> {
  return await client.call("status", { signal, skipValidation: true });
}

function oldDaemonError({ version, node }: Daemon, cause?: unknown): CliError {
  return new CliError(
    "failed",
    `${node.name} runs Skein ${version}, which is too old for this command of Skein ${currentRelease}. Use the CLI of that version, or upgrade the cluster: skein upgrade`,
    { cause },
  );
}
