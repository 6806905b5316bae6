import { join, resolve } from "node:path";
import { buffer } from "node:stream/consumers";
import { upgradeRequestSchema } from "../../../api/contract/cluster/upgrade.ts";
import { messageOf } from "../../../lib/index.ts";
import { Desk } from "./desk.ts";
import { become } from "./launch.ts";
import { dataDirectoryOf, launchDaemon } from "./launch-daemon.ts";
import { ownProgramIn, putLauncherBefore } from "./older-package.ts";
import { programIn } from "./package.ts";
import { restartDaemon, startOf } from "./running-daemon.ts";
import { Versions } from "./versions.ts";

/**
 * A shim that performs upgrade steps for a daemon that predates `skein upgrade`. It is a separate
 * program, so that the node can revert even if the new daemon fails to load.
 *
 * - `locate PID` prints the data directory.
 * - `answer ROOT PID DATA REQUEST` handles an upgrade request, with the release package on stdin.
 * - `launch ROOT daemon FLAG…` launches the selected version.
 */
async function run([verb, first = "", ...rest]: readonly string[]): Promise<string> {
  if (verb === "answer") return JSON.stringify(await answer(first, rest));
  if (verb === "locate") {
    const { cwd, args, env } = startOf(Number(first));
    return resolve(cwd, dataDirectoryOf(args, env));
  }
  if (verb !== "launch") throw new Error("This program is internal to `skein upgrade`.");
  await launchDaemon(first, rest);
  return become(ownProgramIn(first), rest);
}

async function answer(root: string, [pid, data = "", text = ""]: readonly string[]) {
  const question = upgradeRequestSchema.parse(JSON.parse(text));
  const versions = new Versions(data, root);
  const input = await buffer(process.stdin);
  const packageDigest = question.kind === "stage" && question.parcel.package.digest;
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
    putLauncherBefore(root, { launcher, directory: versions.directory });
    const isLaunched = () => {
      const { trial } = versions.read();
      return trial === undefined || trial.watcher !== undefined;
    };
    await restartDaemon(Number(pid), {
      program: programIn(root),
      logPath: join(data, "daemon.log"),
      isLaunched,
    });
  };
  const desk = new Desk({
    versions,
    read: ({ digest, size }) => [
      digest === packageDigest ? input.subarray(0, size) : input.subarray(-size),
    ],
    restart,
  });
  return await desk.answer(question);
}

try {
  process.stdout.write(`${await run(process.argv.slice(2))}\n`);
} catch (error) {
  process.stderr.write(`${messageOf(error)}\n`);
  process.exitCode = 1;
}
