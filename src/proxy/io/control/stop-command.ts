// Implements `skein proxy --stop`, which is needed because a proxy outlives its daemon.

import { codeOf } from "../../../lib/index.ts";
import { toStopProxy } from "../../older-proxy.ts";
import { ControlConnection } from "./control-connection.ts";
import { stopProxy, unlessUnreachable } from "./proxy-sessions.ts";

/** The CLI's exit status for a permission error. */
const notAllowed = 8;

/** Resolves with the exit status. */
export async function stopCommand(socketPath: string): Promise<number> {
  let connection: ControlConnection;
  try {
    connection = await ControlConnection.open(socketPath);
  } catch (error) {
    const isRefused = error instanceof Error && codeOf(error.cause) === "EACCES";
    process.stderr.write(
      isRefused
        ? `skein: Only the daemon's user may stop its proxy. Run: ${toStopProxy(socketPath)}\n`
        : `No proxy is listening at ${socketPath}: nothing to stop.\n`,
    );
    return isRefused ? notAllowed : 0;
  }
  await stopProxy(connection).catch(unlessUnreachable);
  return 0;
}
