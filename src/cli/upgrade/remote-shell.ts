// Sends upgrade requests over SSH to nodes whose daemon is too old to accept them.

import { execFile } from "node:child_process";
import {
  type UpgradeRequest,
  type UpgradeStatus,
  upgradeStatusSchema,
} from "../../api/contract/cluster/upgrade.ts";
import type { NodeView } from "../../api/contract/index.ts";
import type { LoadedBlob } from "../../features/file-sync/io/pack-files.ts";
import { shellQuote } from "../../lib/index.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";

export type UpgradeChannel = (
  request: UpgradeRequest,
  options: { readonly signal: AbortSignal; readonly blobs?: readonly LoadedBlob[] },
) => Promise<UpgradeStatus>;

/** The exit code of ssh for its own errors. */
const sshFailed = 255;

/**
 * Prints the daemon's pid, Node binary and package root, and its `stand-in.mjs` if there is one.
 * These paths will be executed, so only the SSH user's processes outside containers count.
 */
const findDaemonScript = `
for file in $(grep -lsa main.mjs /proc/[0-9]*/cmdline); do
  at=\${file%/*}
  [ -O "$at" ] && [ "$at/ns/pid" -ef /proc/self/ns/pid ] || continue
  grep -qs "^Uid:[[:space:]]*$(id -u)[[:space:]]" "$at/status" || continue
  main=$(tr '\\0' '\\n' <"$file" | grep -x -B1 -m1 daemon | grep '^/.*/main.mjs$') || continue
  set -- "$@" "\${at#/proc/}" "$(readlink "$at/exe")" "\${main%/*/*}"
done
[ $# = 3 ] || { echo "$(id -un) runs $(($# / 3)) daemons there, not one. Log in as the user of the daemon." >&2; exit 1; }
[ -x "$2" ] || { echo "Its package was replaced since the daemon started. Restart that first." >&2; exit 1; }
printf '%s\\t' "$@"
ls -t "$3/dist/stand-in.mjs" "$3"/upgrade-*/dist/stand-in.mjs 2>/dev/null | head -n 1`;

const unpackScript = `
set -e
[ -d "$1" ] && exec cat >/dev/null
umask 022
mkdir "$1.$$"
trap 'rm -rf "$1.$$"' EXIT
tar -xz --no-same-owner --no-same-permissions --strip-components=1 -C "$1.$$"
sync -f "$1.$$"
mv "$1.$$" "$1"`;

/**
 * Opens a request channel through a remote shell. If the daemon's package lacks `stand-in.mjs`,
 * unpacks `tarball` to provide it. Without a tarball, changes nothing and may resolve with
 * undefined.
 */
export async function openShellChannel(
  session: Session,
  {
    node,
    rsh,
    tarball,
  }: { readonly node: NodeView; readonly rsh: string; readonly tarball: LoadedBlob | undefined },
): Promise<UpgradeChannel | undefined> {
  const run = createRemoteRunner(rsh, node, session.environment);
  const { signal } = session;
  const [pid = "", runtime = "", root = "", found = ""] = (
    await run(["sh", "-c", findDaemonScript], { signal })
  ).split("\t");
  let standIn = found;
  if (tarball !== undefined && found !== `${root}/dist/stand-in.mjs`) {
    const directory = `${root}/upgrade-${tarball.digest.slice(-8)}`;
    await run(["sh", "-c", unpackScript, "sh", directory], { signal, blobs: [tarball] });
    standIn = `${directory}/dist/stand-in.mjs`;
  }
  if (standIn === "") return undefined;
  const data = await run([runtime, standIn, "locate", pid], { signal });
  return async (request, options) => {
    const output = await run(
      [runtime, standIn, "answer", root, pid, data, JSON.stringify(request)],
      options,
    );
    return upgradeStatusSchema.parse(JSON.parse(output));
  };
}

/** Returns a runner that passes one quoted command, as ssh expects, and yields the last line. */
function createRemoteRunner(rsh: string, { name, address }: NodeView, env: NodeJS.ProcessEnv) {
  const host = address.replace(/:\d+$/, "").replace(/^\[|\]$/g, "");
  // A node reports its own address, which must not be parsed as an option or a command.
  if (!/^[\w:][\w.:%-]*$/.test(host))
    throw new CliError(
      "failed",
      `"${host}" is not a valid host for a remote shell. Check the node's --advertise address.`,
    );
  const pattern = /\{(host|name)\}/.test(rsh) ? rsh : `${rsh} {host}`;
  const shell = pattern.replaceAll("{host}", host).replaceAll("{name}", name);
  return (argv: readonly string[], { signal, blobs = [] }: Parameters<UpgradeChannel>[1]) => {
    const { promise, resolve, reject } = Promise.withResolvers<string>();
    const args = ["-c", `exec ${shell} "$1"`, "sh", argv.map(shellQuote).join(" ")];
    const child = execFile("/bin/sh", args, { env, signal }, (error, stdout, stderr) => {
      if (error === null) return resolve(stdout.trimEnd().split("\n").at(-1) ?? "");
      const reason =
        stderr.trim() ||
        `\`${shell}\` failed without an error message. Run it by hand to check the connection.`;
      reject(
        new CliError(
          error.code === sshFailed || signal.aborted ? "unreachable" : "conflict",
          reason,
        ),
      );
    });
    // If the command exits before reading its input, its exit code reports the error.
    child.stdin?.on("error", () => undefined).end(Buffer.concat(blobs.map(({ bytes }) => bytes)));
    return promise;
  };
}
