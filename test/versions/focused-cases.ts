// Repeats one existing test per outside program, with its oldest or its newest supported version.

import { execFile } from "node:child_process";
import type { Test } from "tap";
import { root } from "../../scripts/run.ts";
import {
  isMovingVersion,
  readPackageVersion,
  type VersionEnd,
  versionedToolPath,
  versionedToolsMissing,
  versionedToolsPath,
} from "../../scripts/versioned-tools.ts";
import {
  type HostProgram,
  hostPrograms,
  readProgramVersion,
  versionQueries,
} from "../../src/lib/io/program-version.ts";
import { isAtLeast, seriesOf, supportedVersions } from "../../src/lib/supported-versions.ts";

/** A file, and the name of one of its tests, followed by that of a subtest if only one is to run. */
type Case = { readonly file: string; readonly names: readonly string[] };

const encryptedKustomization: Case = {
  file: "test/automation/gitops/sops.full.test.ts",
  names: ["Kustomize gets all four formats decrypted, and the disk none"],
};
const helmRelease: Case = {
  file: "test/automation/gitops/releases/upgrade.full.test.ts",
  names: ["a chart is installed once, and then upgraded"],
};

/** The tests of keepalived and restic run both versions by themselves. */
const cases: Readonly<Record<Exclude<HostProgram, "keepalived" | "restic">, Case>> = {
  nftables: {
    file: "test/proxy/discovery/netfilter/nftables.ci.test.ts",
    names: ["incremental updates give the same ruleset as writing from scratch"],
  },
  iptables: {
    file: "test/proxy/discovery/netfilter/iptables.full.test.ts",
    names: ["the iptables backend"],
  },
  "btrfs-progs": {
    file: "test/features/replication/btrfs/contract.full.test.ts",
    names: ["pools in image files", "differences travel in every direction between three nodes"],
  },
  git: {
    file: "test/automation/gitops/git.full.test.ts",
    names: ["https: a force-push and a moved tag are followed"],
  },
  bubblewrap: helmRelease,
  helm: helmRelease,
  kustomize: encryptedKustomization,
  sops: encryptedKustomization,
  cosign: {
    file: "test/features/policy/images/cosign.full.test.ts",
    names: ["a registry's fault never makes a signed image unsigned"],
  },
};

const timeout = 900_000;

export function testPrograms(t: Test, end: VersionEnd): void {
  const skip = versionedToolsMissing(end) ?? false;
  t.setTimeout(2 * timeout);

  t.test(`the tests have the ${end} version of the table`, { skip, timeout }, async (t) => {
    const { signal } = new AbortController();
    for (const program of hostPrograms) {
      const path = versionedToolPath(end, versionQueries[program].command[0]);
      const printed = await readProgramVersion(program, { path, signal });
      const version = (program === "cosign" ? readPackageVersion(end, program) : printed) ?? "none";
      const listed = supportedVersions[program][end];
      // Debian may have moved on, but the table must claim no version beyond the one that runs.
      if (isMovingVersion(end, program))
        t.ok(isAtLeast(version, listed), `${program} ${version} is ${listed} or newer`);
      else t.equal(seriesOf(version), listed, `${program} ${version}`);
    }
  });

  for (const [focused, entries] of Map.groupBy(Object.entries(cases), ([, focused]) => focused)) {
    const programs = entries.map(([program]) => program).join(" and ");
    t.test(`the ${end} ${programs}`, { skip, timeout }, async (t) => {
      const { hasFailed, output } = await runCase(focused, end);
      const name = RegExp.escape(focused.names.at(-1) ?? "");
      const hasRun = new RegExp(`^ *# Subtest: ${name}\\n.+`, "m").test(output);
      const lacking = /# SKIP (needs .*)/.exec(output)?.[1];
      if (!hasRun && !hasFailed && lacking) t.pass(focused.file, { skip: lacking });
      else t.ok(hasRun && !hasFailed, focused.file, { output });
    });
  }
}

function runCase({ file, names }: Case, end: VersionEnd) {
  const filters = names.map((name) => `/^${RegExp.escape(name)}$/`);
  const env = {
    ...process.env,
    PATH: versionedToolsPath(end),
    TAP_TIMEOUT: `${timeout / 1_000}`,
    TAP_GREP: filters.join("\n"),
  };
  return new Promise<{ hasFailed: boolean; output: string }>((resolve) => {
    // tap names its fixture folder after the arguments, and both versions may run at once.
    execFile(process.execPath, [file, end], { cwd: root, env, timeout }, (error, stdout, stderr) =>
      resolve({ hasFailed: error !== null, output: stdout + stderr }),
    );
  });
}
