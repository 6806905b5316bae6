// Runs the daemon process: logging, signal handling, shutdown and relaunch after an upgrade.

import { maxConcurrentStarts } from "../agent/action-runner.ts";
import { packageRootOf } from "../features/upgrade/io/launch-daemon.ts";
import { programPath } from "../features/upgrade/io/package.ts";
import { execProgram } from "../features/upgrade/io/select-version.ts";
import { CodedError, codeOf, messageOf, onAbort } from "../lib/index.ts";
import { returnFreedMemory } from "../lib/io/malloc-trim.ts";
import { exposeChildrenToOomKiller, shieldFromOomKiller } from "../lib/io/oom-score.ts";
import { logLeakedFiles } from "../lib/io/open-file.ts";
import { keepToolShells } from "../lib/io/run-tool.ts";
import { ignoreReloadSignals } from "../lib/io/signals.ts";
import { releaseStartupMemory } from "../lib/io/startup-memory.ts";
import { systemClock } from "../lib/io/system.ts";
import type { DaemonOptions } from "../node/context.ts";
import { createDaemonLogger, DaemonLog } from "../node/log-output.ts";
import type { Settings } from "../node/settings.ts";
import { startDaemon } from "./start-daemon.ts";

/** The process exits after this time, so that it never blocks a host's shutdown. */
const stopTimeoutMs = 4_500;
/** Before its host goes down, the daemon also waits for the requests in its proxy. */
const hostShutdownTimeoutMs = 15_000;
/** Outlasts the gaps between the starts of a deploy. An idle daemon keeps no shell. */
const toolShellIdleMs = 10_000;

export type LaunchInfo = Pick<DaemonOptions, "version" | "mainPath" | "verification">;

/**
 * Runs the daemon until SIGTERM or SIGINT and resolves with the exit status. SIGTERM leaves
 * containers and the proxy running, for a restart or an upgrade; SIGINT stops the proxy too.
 */
export async function runDaemon(settings: Settings, launched: LaunchInfo): Promise<number> {
  shieldFromOomKiller();
  using _children = exposeChildrenToOomKiller();
  // Each container start runs a tool, and forking the daemon for it costs nearly as much again.
  using _shells = keepToolShells({ maxShells: maxConcurrentStarts, maxIdleMs: toolShellIdleMs });
  const daemonLog = new DaemonLog(settings.logLevel);
  const logger = createDaemonLogger({
    daemonLog,
    node: settings.name,
    isTerminal: process.stderr.isTTY === true,
  });
  logLeakedFiles(logger);
  const stopping = new AbortController();
  let signalled: NodeJS.Signals | undefined;
  let isHostShuttingDown = () => false;
  let volumesLimitMs = () => 0;
  const stopOptions = () => ({ keepProxy: signalled !== "SIGINT" });
  const stop = (signal: NodeJS.Signals) => {
    // A second signal forces an immediate exit.
    if (signalled !== undefined) process.exit(1);
    signalled = signal;
    stopping.abort(new Error(`stopped by ${signal}`));
    const timeoutMs = isHostShuttingDown()
      ? hostShutdownTimeoutMs
      : stopTimeoutMs + volumesLimitMs();
    setTimeout(() => process.exit(0), timeoutMs).unref();
  };
  // A stop signal takes precedence over the relaunch.
  const launchUnlessSignalled = () => {
    if (!stopping.signal.aborted || signalled !== undefined) return;
    execProgram(
      programPath(packageRootOf(launched.mainPath)),
      process.argv.slice(process.argv.indexOf("daemon")),
    );
  };
  const relaunch = () => {
    stopping.abort(new Error("stopped for an upgrade"));
    const { signal } = new AbortController();
    void systemClock
      .sleep(stopTimeoutMs + volumesLimitMs(), { signal })
      .then(launchUnlessSignalled);
  };
  process.on("SIGTERM", stop);
  process.on("SIGINT", stop);
  // With a terminal, SIGHUP means that it was closed.
  const hasTerminal = process.stdin.isTTY === true;
  if (hasTerminal) process.on("SIGHUP", stop);
  ignoreReloadSignals(logger, hasTerminal ? ["SIGUSR2"] : ["SIGUSR2", "SIGHUP"]);
  const fatal = Promise.withResolvers<never>();
  fatal.promise.catch(() => undefined);
  let hasStarted = false;
  const failedStart = new AbortController();
  const onFatal = (error: unknown) => {
    // The start may be waiting for the cluster.
    if (!hasStarted) failedStart.abort(error);
    fatal.reject(error);
  };
  try {
    await using daemon = await startDaemon({
      settings,
      ...launched,
      relaunch,
      logger,
      daemonLog,
      onFatal,
      print: (text) => process.stdout.write(text),
      isTerminal: process.stdout.isTTY === true,
      signal: AbortSignal.any([stopping.signal, failedStart.signal]),
    });
    hasStarted = true;
    isHostShuttingDown = daemon.isHostShuttingDown;
    volumesLimitMs = () => daemon.volumesLimitMs(stopOptions());
    releaseStartupMemory();
    using running = new DisposableStack();
    const { signal } = running.adopt(new AbortController(), (each) => each.abort());
    void returnFreedMemory(systemClock, signal);
    await Promise.race([waitForAbort(stopping.signal), fatal.promise]);
    logger.info({ signal: signalled }, "stopping");
    await daemon.stop(stopOptions());
    return 0;
  } catch (thrown) {
    if (stopping.signal.aborted) return 0;
    const error = failedStart.signal.aborted ? failedStart.signal.reason : thrown;
    if (codeOf(error) === "stale_disk")
      await (await import("./stand-back.ts")).standBack(settings, logger);
    // A startup error is printed for the user. A later one also belongs in the log.
    if (hasStarted) {
      logger.error(
        { code: codeOf(error), error: messageOf(error) },
        "daemon exiting after a fatal error; fix the cause, then start it again",
      );
    }
    throw hasStarted ? error : wrapStartupError(error, settings);
  } finally {
    launchUnlessSignalled();
  }
}

/**
 * Adds the data directory to filesystem errors, since those of a full or read-only disk may have no
 * path.
 */
function wrapStartupError(error: unknown, { dataDirectory }: Settings): unknown {
  const isFileError = error instanceof Error && messageOf(error) !== error.message;
  if (!isFileError) return error;
  const text = `The daemon cannot start with its data in ${dataDirectory}: ${messageOf(error)}.`;
  return new CodedError("storage_failed", text, { cause: error });
}

async function waitForAbort(signal: AbortSignal): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  onAbort(signal, () => resolve());
  await promise;
}
