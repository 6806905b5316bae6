// Implements `skein daemon-shutdown`, which a host runs before it stops the daemon and goes down.

import { createApiClient } from "../../api/client/io/create-client.ts";
import { socketTransport } from "../../api/client/io/http-transport.ts";
import { isHostStopping } from "../../lib/io/systemd-state.ts";
import { CliError } from "../session/cli-error.ts";
import { findLocalSocket, parseSocketPath } from "../session/connection.ts";
import type { Session } from "../session/session.ts";
import { fetchLocalStatus } from "./system.ts";

type ShutdownFlags = {
  readonly host?: string;
  readonly cancel?: boolean;
  readonly ifHostStopping?: boolean;
};

export async function prepareShutdown(
  { environment, print, note, signal }: Session,
  { host, cancel, ifHostStopping }: ShutdownFlags,
): Promise<void> {
  // The unit that runs this also stops whenever skein.service does, which must move nothing.
  if (ifHostStopping && !(await isHostStopping({ signal }))) return;
  const socket = parseSocketPath(host ?? `unix:${findLocalSocket(environment)}`);
  if (socket === undefined)
    throw new CliError("usage", `--host: this command acts only locally. Run it on ${host}`);
  // A daemon that is down or hangs must not hold up the host.
  if ((await fetchLocalStatus(socket, signal)) === undefined)
    return note(`No daemon responds at ${socket}, so nothing is handed over.\n`);
  const { isPrepared } = await createApiClient(socketTransport(socket)).call("prepareShutdown", {
    body: { action: cancel ? "cancel" : "prepare" },
    signal,
  });
  print(isPrepared ? "This host may shut down now.\n" : "The shutdown is cancelled.\n");
}
