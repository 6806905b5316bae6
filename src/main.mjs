// @ts-check
// Entry point of the CLI, the daemon and the proxy process. Other modules are imported on demand,
// after the compile cache is enabled, which cuts startup time by a third.
//
// This file is plain JavaScript because it runs before the cache: loading Node's type stripper for
// it would take as long as a whole command.
import { mkdirSync, readFileSync } from "node:fs";
import { enableCompileCache } from "node:module";
import { homedir } from "node:os";

/**
 * Enables the compile cache. Cached code runs unverified, so the directory is private to the user.
 */
function openCompileCache() {
  // Node has already opened the cache that this variable names.
  if (process.env["NODE_COMPILE_CACHE"]) return;
  const isRoot = process.getuid?.() === 0;
  const directory = isRoot ? "/var/cache/skein" : `${homedir()}/.cache/skein`;
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
  } catch {
    // The directory is not writable: run without a cache.
    return;
  }
  enableCompileCache(directory);
}

// A dry run or a rejected install must leave no files on the host.
if (process.argv[2] !== "install" && process.argv[2] !== "uninstall") openCompileCache();

/** @type {{ version: string }} */
const manifest = JSON.parse(readFileSync(new URL("../package.json", import.meta.url), "utf8"));
const [command, ...args] = process.argv.slice(2);

if (command === "proxy") {
  const at = args.indexOf("--socket");
  const socketPath = at < 0 ? undefined : args[at + 1];
  if (socketPath === undefined) {
    process.stderr.write(
      "skein: the proxy is started by the daemon; it takes --socket PATH [--stop]\n",
    );
    process.exitCode = 2;
  } else if (args.includes("--stop")) {
    const { runStopProxyCommand } = await import("./proxy/io/control/stop-command.ts");
    process.exitCode = await runStopProxyCommand(socketPath);
  } else {
    // Worker threads inherit the environment, but not the arguments.
    process.env["SKEIN_PROXY_DIRECT_IO"] = args.includes("--no-direct-io") ? "off" : "on";
    const { runProxyProcess } = await import("./proxy/io/proxy-process.ts");
    await runProxyProcess({ socketPath });
  }
} else if (command === "fence-watchdog" && args[0] !== undefined && process.send !== undefined) {
  // Only a daemon starts it, with an IPC channel.
  const { runWatchdogProcess } = await import("./node/fencing/watchdog-process.ts");
  await runWatchdogProcess(args[0]);
} else if (command === "dial-stdio") {
  const { dialStdio } = await import("./cli/session/dial-stdio.ts");
  process.exitCode = await dialStdio(args[0]);
} else {
  const mainPath = import.meta.filename;
  // After an upgrade, the launcher runs the upgraded version instead of the installed one.
  const launcher =
    command === "daemon" ? await import("./features/upgrade/io/launch-daemon.ts") : undefined;
  const verification = await launcher?.launchDaemon(
    launcher.packageRootOf(mainPath),
    process.argv.slice(2),
  );
  const { runCommandLine } = await import("./cli/program.ts");
  const { addDaemonCommand } = await import("./cli/daemon-commands.ts");
  const { version } = manifest;
  process.exitCode = await runCommandLine(process.argv.slice(2), {
    version,
    addHostCommands: (program) => addDaemonCommand(program, { version, mainPath, verification }),
  });
}
