import { codeOf } from "../../../lib/index.ts";
import { toStopProxy } from "../../older-proxy.ts";
import { ControlConnection } from "./control-connection.ts";
import { stopProxy, unlessUnreachable } from "./proxy-sessions.ts";

/** As for every command that lacks a right. */
const notAllowed = 8;

/** `skein proxy --stop`: a proxy outlives its daemon. Resolves with the exit status. */
export async function stopCommand(socketPath: string): Promise<number> {
  let connection: ControlConnection;
  try {
    connection = await ControlConnection.open(socketPath);
  } catch (error) {
    const isRefused = error instanceof Error && codeOf(error.cause) === "EACCES";
    process.stderr.write(
      isRefused
        ? `skein: Only the daemon's user may stop its proxy. Run: ${toStopProxy(socketPath)}\n`
        : `No proxy answers at ${socketPath}: nothing to stop.\n`,
    );
    return isRefused ? notAllowed : 0;
  }
  await stopProxy(connection).catch(unlessUnreachable);
  return 0;
}
