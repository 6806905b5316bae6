// Implements `skein proxy --stop`, which is needed because a proxy outlives its daemon.

import { codeOf } from "../../../lib/index.ts";
import { formatStopProxyCommand } from "../../errors.ts";
import { ControlConnection } from "./control-connection.ts";
import { ignoreUnreachable } from "./proxy-sessions.ts";
import { stopProxy } from "./stop-proxy.ts";

/** The CLI's exit status for a permission error. */
const permissionDeniedStatus = 8;

/** Resolves with the exit status. */
export async function runStopProxyCommand(socketPath: string): Promise<number> {
  let connection: ControlConnection;
  try {
    connection = await ControlConnection.open(socketPath);
  } catch (error) {
    const isRefused = error instanceof Error && codeOf(error.cause) === "EACCES";
    process.stderr.write(
      isRefused
        ? `skein: Only the daemon's user may stop its proxy. Run: ${formatStopProxyCommand(socketPath)}\n`
        : `No proxy is listening at ${socketPath}: nothing to stop.\n`,
    );
    return isRefused ? permissionDeniedStatus : 0;
  }
  await stopProxy(connection).catch(ignoreUnreachable);
  return 0;
}
