import { join, resolve } from "node:path";
import { buffer } from "node:stream/consumers";
import { upgradeRequestSchema } from "../../../api/contract/cluster/upgrade.ts";
import { messageOf } from "../../../lib/index.ts";
import { launchDaemon, resolveDataDirectory } from "./launch-daemon.ts";
import { installLauncher, originalProgramPath } from "./legacy-package.ts";
import { NodeUpgrader } from "./node-upgrader.ts";
import { programPath } from "./package.ts";
import { readDaemonInvocation, restartDaemon } from "./restart-daemon.ts";
import { execProgram } from "./select-version.ts";
import { VersionStore } from "./version-store.ts";

/**
 * A shim that performs upgrade steps for a daemon that predates `skein upgrade`. It is a separate
 * program, so that the node can revert even if the new daemon fails to load.
 *
 * - `locate PID` prints the data directory.
 * - `answer ROOT PID DATA REQUEST` handles an upgrade request, with the release package on stdin.
 * - `launch ROOT daemon FLAG…` launches the selected version.
 */
async function run([verb, first = "", ...rest]: readonly string[]): Promise<string> {
  if (verb === "answer") return JSON.stringify(await handleRequest(first, rest));
  if (verb === "locate") {
    const { cwd, args, env } = readDaemonInvocation(Number(first));
    return resolve(cwd, resolveDataDirectory(args, env));
  }
  if (verb !== "launch")
    throw new Error("This program is internal to `skein upgrade`. Run that command instead.");
  await launchDaemon(first, rest);
  return execProgram(originalProgramPath(first), rest);
}

async function handleRequest(root: string, [pid, data = "", text = ""]: readonly string[]) {
  const request = upgradeRequestSchema.parse(JSON.parse(text));
  const versions = new VersionStore(data, root);
  const input = await buffer(process.stdin);
  const packageDigest = request.kind === "stage" && request.parcel.package.digest;
  const restart = async () => {
    // A dropped SSH connection must not end this process between the daemon's stop and start.
    for (const signal of ["SIGHUP", "SIGINT", "SIGTERM"]) process.on(signal, () => undefined);
    const launcher = [
      process.execPath,
      "--disable-sigusr1",
      "--",
      import.meta.filename,
      "launch",
      root,
    ];
    installLauncher(root, { launcher, directory: versions.directory });
    const isLaunched = () => {
      const { trial: verification } = versions.read();
      return verification === undefined || verification.watcher !== undefined;
    };
    await restartDaemon(Number(pid), {
      program: programPath(root),
      logPath: join(data, "daemon.log"),
      isLaunched,
    });
  };
  const upgrader = new NodeUpgrader({
    versions,
    read: ({ digest, size }) => [
      digest === packageDigest ? input.subarray(0, size) : input.subarray(-size),
    ],
    restart,
  });
  return await upgrader.handle(request);
}

try {
  process.stdout.write(`${await run(process.argv.slice(2))}\n`);
} catch (error) {
  process.stderr.write(`${messageOf(error)}\n`);
  process.exitCode = 1;
}
