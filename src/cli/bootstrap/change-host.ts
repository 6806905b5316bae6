// The changes that `skein node add` makes to one host.

import { dirname } from "node:path";
import { createProgressReporter } from "../../client/rollout/step-reporters.ts";
import { messageOf, shellQuote } from "../../lib/index.ts";
import { formatBytes } from "../../lib/units.ts";
import { installPaths } from "../install/paths.ts";
import type { DaemonVariables } from "../install/variables.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { findAwaitedLock, formatAptScript } from "./apt.ts";
import { type Host, lockScript } from "./inspect-host.ts";
import { enginePackage } from "./requirements.ts";
import type { RunOptions } from "./ssh-shell.ts";

/** Not in /tmp, where many hosts do not let programs be executed. */
const uploadPrefix = `${installPaths.copies}-upload`;
const chunkBytes = 2 ** 18;

/** Holds back a command's output, so that a lost connection cannot end it halfway by SIGPIPE. */
const detachedFunction = `detached() {
  output=$("$@" 2>&1 </dev/null 9>&-) || { printf '%s\\n' "$output" | tail -n 20 >&2; exit 1; }
}`;

export function listInstallablePackages({ hasApt, missing }: Host): readonly string[] {
  return hasApt ? missing.map(({ debianPackage }) => debianPackage) : [];
}

export async function installMissing({ note }: Session, host: Host): Promise<void> {
  const packages = listInstallablePackages(host);
  const lacksEngine = packages.includes(enginePackage);
  if (packages.length > 0) {
    note(`${host.name}: installing ${packages.join(", ")}\n`);
    // Docker only recommends AppArmor's tools, but starts no container without them.
    const script = formatAptScript(packages, { withRecommends: lacksEngine });
    let reportedLock: string | undefined;
    const onOutput = (output: string) => {
      const lock = findAwaitedLock(output);
      if (lock !== reportedLock) note(`${host.name}: waiting for apt: ${lock}\n`);
      reportedLock = lock;
    };
    await change(host, `${lockScript}\n${script}`, { onOutput });
  }
  const engine = lacksEngine ? "docker" : host.stoppedEngine;
  if (engine === undefined) return;
  note(`${host.name}: starting ${engine}\n`);
  await change(host, `systemctl enable --now ${shellQuote(engine)}`);
}

export async function startService({ note }: Session, host: Host): Promise<void> {
  note(`${host.name}: starting Skein\n`);
  await change(host, "systemctl start skein");
}

/** Uploads the program and runs its `install`, with the settings and token in its environment. */
export async function installSkein(
  session: Session,
  host: Host,
  archive: Buffer,
  variables: DaemonVariables,
): Promise<void> {
  const report = createProgressReporter(session);
  function* upload() {
    const step = `${host.name}: uploading ${formatBytes(archive.length)}`;
    report(step);
    for (let offset = 0; offset < archive.length; offset += chunkBytes) {
      report(step, `, ${Math.floor((100 * offset) / archive.length)}%`);
      yield archive.subarray(offset, offset + chunkBytes);
    }
    report(`${host.name}: installing Skein`);
  }
  const exports = Object.entries(variables).map(
    ([name, value]) => `export ${name}=${shellQuote(value)}`,
  );
  // The lock comes after the upload, which can hang for hours when a connection is lost silently.
  const script = `
mkdir -p -m 755 ${dirname(uploadPrefix)}
upload=$(mktemp -d ${uploadPrefix}.XXXXXX)
trap 'rm -rf "$upload"' EXIT
tar -xzmf - --no-same-owner -C "$upload"
${lockScript}
${exports.join("\n")}
detached "$upload/bin/skein" install
rm -rf ${uploadPrefix}.??????`;
  await change(host, script, { input: upload() });
}

async function change(host: Host, script: string, options: RunOptions = {}): Promise<void> {
  await host.shell.run(`${detachedFunction}\n${script}`, options).catch((cause: unknown) => {
    throw new CliError("failed", `Cannot set up ${host.url}:\n${messageOf(cause)}`, { cause });
  });
}
