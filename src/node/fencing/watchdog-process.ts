import { rmSync, statSync } from "node:fs";
import type { IncomingMessage, ServerResponse } from "node:http";
import { text } from "node:stream/consumers";
import { pino } from "pino";
import { dockerKillSwitch, processKillSwitch } from "../../agent/runtime/io/kill-switches.ts";
import { Cell, messageOf } from "../../lib/index.ts";
import { http } from "../../lib/io/http.ts";
import { logDestination } from "../../lib/io/log-destination.ts";
import { logLeakedFiles } from "../../lib/io/open-file.ts";
import { listenPrivately } from "../../lib/io/private-socket.ts";
import { ignoreReloadSignals } from "../../lib/io/signals.ts";
import { systemClock as clock } from "../../lib/io/system.ts";
import { startWatchdog } from "./watchdog.ts";
import { decodeDeadlines, encodeDeadlines, watchdogSettingsSchema } from "./watchdog-protocol.ts";

/** Runs the fence watchdog until it has no deadlines, or its socket is replaced or deleted. */
export async function runWatchdogProcess(argument: string): Promise<void> {
  const settings = watchdogSettingsSchema.parse(JSON.parse(argument));
  const { socketPath, runtimeKind, runtimeDirectory, nodeId } = settings;
  const logger = pino({ name: "fence-watchdog" }, logDestination(1));
  ignoreReloadSignals(logger);
  logLeakedFiles(logger);
  const deadlines = new Cell(decodeDeadlines(settings.deadlines, clock));
  const listRunning =
    runtimeKind === "docker" ? dockerKillSwitch(nodeId) : processKillSwitch(runtimeDirectory);

  async function respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (request.method === "PUT") deadlines.set(decodeDeadlines(await text(request), clock));
    response.end(encodeDeadlines(deadlines.get(), clock), () => {
      if (deadlines.get().size === 0) process.exit(0);
    });
  }

  const server = http.createServer((request, response) => {
    respond(request, response).catch((error) => response.writeHead(400).end(messageOf(error)));
  });
  rmSync(socketPath, { force: true });
  await listenPrivately(server, socketPath);
  const { ino } = statSync(socketPath);
  // A replaced watchdog gets no renewals, and would kill tasks that have a lease.
  const exitIfReplaced = () => {
    if (statSync(socketPath, { throwIfNoEntry: false })?.ino !== ino) process.exit(0);
  };
  startWatchdog({
    deadlines,
    listRunning: (options) => listRunning(options).finally(exitIfReplaced),
    clock,
    logger,
  });
  // The callback takes the error if the daemon has ended meanwhile.
  process.send?.("ready", () => undefined);
}
