import { join, resolve } from "node:path";
import { buffer } from "node:stream/consumers";
import { questionSchema } from "../../../api/contract/cluster/upgrade.ts";
import { messageOf } from "../../../lib/index.ts";
import { Desk } from "./desk.ts";
import { become } from "./launch.ts";
import { dataDirectoryOf, launchDaemon } from "./launch-daemon.ts";
import { ownProgramIn, putLauncherBefore } from "./older-package.ts";
import { programIn } from "./package.ts";
import { restartDaemon, startOf } from "./running-daemon.ts";
import { Versions } from "./versions.ts";

/**
 * Does for a daemon that is older than upgrades what it cannot do itself. A program of its own, so
 * that the machine falls back also where the daemon beside it does not even load.
 *
 *   locate PID                        prints the data directory
 *   answer ROOT PID DATA QUESTION     a parcel's bytes are on stdin
 *   launch ROOT daemon FLAG…
 */
async function run([verb, first = "", ...rest]: readonly string[]): Promise<string> {
  if (verb === "answer") return JSON.stringify(await answer(first, rest));
  if (verb === "locate") {
    const { cwd, args, env } = startOf(Number(first));
    return resolve(cwd, dataDirectoryOf(args, env));
  }
  if (verb !== "launch") throw new Error("This program is run by an upgrade.");
  await launchDaemon(first, rest);
  return become(ownProgramIn(first), rest);
}

async function answer(root: string, [pid, data = "", text = ""]: readonly string[]) {
  const question = questionSchema.parse(JSON.parse(text));
  const versions = new Versions(data, root);
  const input = await buffer(process.stdin);
  const packageDigest = question.kind === "stage" && question.parcel.package.digest;
  const restart = async () => {
    // Between the daemon's stop and its start, the end of the connection must not end this.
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
