import { flushCompileCache } from "node:module";
import { become } from "../features/upgrade/io/launch.ts";
import { rootOf } from "../features/upgrade/io/launch-daemon.ts";
import { programIn } from "../features/upgrade/io/package.ts";
import { CodedError, codeOf, messageOf, onAbort } from "../lib/index.ts";
import { returnFreedMemory } from "../lib/io/freed-memory.ts";
import { outliveHabitualSignals } from "../lib/io/signals.ts";
import { systemClock } from "../lib/io/system.ts";
import type { DaemonOptions } from "../node/context.ts";
import { makeLogger, OwnLog } from "../node/log-output.ts";
import type { Settings } from "../node/settings.ts";
import { startDaemon } from "./start-daemon.ts";

/** Stopping must not hang a machine's shutdown: past this the process just ends. */
const stopTimeoutMs = 4_500;

export type Launched = Pick<DaemonOptions, "version" | "mainPath" | "trial">;

/**
 * Runs the daemon until SIGTERM or SIGINT and resolves with the exit status. SIGTERM leaves
 * containers and the proxy running, for a restart or an upgrade; SIGINT stops the proxy too.
 */
export async function runDaemon(settings: Settings, launched: Launched): Promise<number> {
  const ownLog = new OwnLog(settings.logLevel);
  const logger = makeLogger({
    ownLog,
    node: settings.name,
    isTerminal: process.stderr.isTTY === true,
  });
  const stopping = new AbortController();
  let signalled: NodeJS.Signals | undefined;
  const stop = (signal: NodeJS.Signals) => {
    // A second signal means that the person does not want to wait.
    if (signalled !== undefined) process.exit(1);
    signalled = signal;
    stopping.abort(new Error(`stopped by ${signal}`));
    setTimeout(() => process.exit(0), stopTimeoutMs).unref();
  };
  // Who stops the daemon meanwhile has the last word.
  const launchUnlessSignalled = () => {
    if (!stopping.signal.aborted || signalled !== undefined) return;
    become(
      programIn(rootOf(launched.mainPath)),
      process.argv.slice(process.argv.indexOf("daemon")),
    );
  };
  const relaunch = () => {
    stopping.abort(new Error("stopped for an upgrade"));
    setTimeout(launchUnlessSignalled, stopTimeoutMs);
  };
  process.on("SIGTERM", stop);
  process.on("SIGINT", stop);
  // In a terminal SIGHUP says that the terminal is gone.
  const hasTerminal = process.stdin.isTTY === true;
  if (hasTerminal) process.on("SIGHUP", stop);
  outliveHabitualSignals(logger, hasTerminal ? ["SIGUSR2"] : ["SIGUSR2", "SIGHUP"]);
  const fatal = Promise.withResolvers<never>();
  fatal.promise.catch(() => undefined);
  let hasStarted = false;
  try {
    await using daemon = await startDaemon({
      settings,
      ...launched,
      relaunch,
      logger,
      ownLog,
      onFatal: fatal.reject,
      print: (text) => process.stdout.write(text),
      isTerminal: process.stdout.isTTY === true,
      signal: stopping.signal,
    });
    hasStarted = true;
    // Else compiled code is kept only by a process that ends in good order.
    flushCompileCache();
    using running = new DisposableStack();
    const { signal } = running.adopt(new AbortController(), (each) => each.abort());
    void returnFreedMemory(systemClock, signal);
    await Promise.race([aborted(stopping.signal), fatal.promise]);
    logger.info({ signal: signalled }, "stopping");
    await daemon.stop({ keepProxy: signalled !== "SIGINT" });
    return 0;
  } catch (error) {
    if (stopping.signal.aborted) return 0;
    // Whoever starts it reads the plain message; a supervisor reads the log.
    if (hasStarted) {
      logger.error({ code: codeOf(error), error: messageOf(error) }, "the daemon ends");
    }
    throw hasStarted ? error : inWords(error, settings);
  } finally {
    launchUnlessSignalled();
  }
}

/** A full or read-only disk may name no file: then at least where the daemon keeps its own. */
function inWords(error: unknown, { dataDirectory }: Settings): unknown {
  const isOfFiles = error instanceof Error && messageOf(error) !== error.message;
  if (!isOfFiles) return error;
  const text = `The daemon cannot start with its data in ${dataDirectory}: ${messageOf(error)}.`;
  return new CodedError("storage_failed", text, { cause: error });
}

async function aborted(signal: AbortSignal): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  onAbort(signal, () => resolve());
  await promise;
}
