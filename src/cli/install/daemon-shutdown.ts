// Implements `skein daemon-shutdown`, which a host runs before it stops the daemon and goes down.

import { createApiClient } from "../../api/client/io/create-client.ts";
import { socketTransport } from "../../api/client/io/http-transport.ts";
import type { Abortable } from "../../lib/index.ts";
import { hasStopJob, isHostStopping } from "../../lib/io/systemd-state.ts";
import { CliError } from "../session/cli-error.ts";
import { findLocalSocket } from "../session/connection.ts";
import type { Session } from "../session/session.ts";
import { parseSocketPath } from "../session/socket-path.ts";
import { fetchLocalStatus } from "./system.ts";

type ShutdownFlags = {
  readonly host?: string;
  readonly cancel?: boolean;
  readonly systemd?: boolean;
};

export async function prepareShutdown(
  { environment, print, note, signal }: Session,
  flags: ShutdownFlags,
): Promise<void> {
  const { host } = flags;
  const action = await chooseAction(flags, { signal });
  if (action === undefined) return;
  const socket = parseSocketPath(host ?? `unix:${findLocalSocket(environment)}`);
  if (socket === undefined)
    throw new CliError("usage", `--host: this command acts only locally. Run it on ${host}`);
  // A daemon that is down or hangs must not hold up the host.
  if ((await fetchLocalStatus(socket, signal)) === undefined)
    return note(`No daemon responds at ${socket}, so nothing is handed over.\n`);
  const { isPrepared } = await createApiClient(socketTransport(socket)).call("prepareShutdown", {
    body: { action },
    signal,
  });
  if (action === "release") print("The daemon may stop now.\n");
  else print(isPrepared ? "This host may shut down now.\n" : "The shutdown is cancelled.\n");
}

async function chooseAction({ cancel, systemd }: ShutdownFlags, options: Abortable) {
  if (cancel) return "cancel";
  if (!systemd || (await isHostStopping(options))) return "prepare";
  // The unit that runs this also stops when skein.service restarts, which must move nothing.
  return (await hasStopJob("skein.service", options)) ? "release" : undefined;
}
