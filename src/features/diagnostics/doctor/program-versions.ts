// Compares the versions of a node's outside programs with the supported ones.

import type { Finding } from "../../../api/contract/index.ts";
import {
  classifyVersion,
  type OutsideProgram,
  outsidePrograms,
  supportedVersions,
} from "../../../lib/supported-versions.ts";
import { automationsOf } from "../../../model/state/automation/records.ts";
import { volumeBackups } from "../../../model/state/backups/volume-backups.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import { findFloatingAddress } from "../../../model/state/network/address-holders.ts";
import { groupsOf } from "../../../model/state/replication/groups.ts";

/** By the names of `supportedVersions`. A newer node may report programs that this one lacks. */
export type ProgramVersions = Readonly<Record<string, string>>;

type NodePrograms = { readonly name: string; readonly programs: ProgramVersions };

/**
 * An old program is a problem only if the cluster uses it, because a host may have it for other
 * purposes. A version that is newer than the tested ones usually works, so it is only a warning.
 */
export function findUnsupportedPrograms(
  nodes: readonly NodePrograms[],
  state: ClusterState,
): Finding[] {
  const inUse = findProgramsInUse(state);
  const findings: Finding[] = [];
  for (const program of outsidePrograms) {
    const { oldest, newest } = supportedVersions[program];
    for (const [version, group] of Map.groupBy(nodes, ({ programs }) => programs[program])) {
      if (version === undefined) continue;
      const names = group.map(({ name }) => name).join(", ");
      const subject = `${program} ${version} on ${names}`;
      const support = classifyVersion(program, version);
      if (support === "too_old") {
        const when = inUse[program] ? "" : " before you use a feature that needs it";
        findings.push({
          severity: inUse[program] ? "problem" : "warning",
          message: `${subject} is too old.`,
          remedy: `Install ${program} ${oldest} or newer on ${names}${when}.`,
        });
      } else if (support === "untested" && inUse[program]) {
        findings.push({
          severity: "warning",
          message: `${subject} is newer than ${newest}, the newest version that Skein is tested with.`,
          remedy: `If it causes trouble, upgrade Skein or install ${program} ${newest}.`,
        });
      }
    }
  }
  return findings;
}

function findProgramsInUse(state: ClusterState): Readonly<Record<OutsideProgram, boolean>> {
  const hasSources = automationsOf(state, "source").length > 0;
  return {
    docker: true,
    podman: true,
    nftables: true,
    iptables: true,
    "btrfs-progs": groupsOf(state).size > 0,
    restic: state.clusterBackup !== undefined || volumeBackups(state).length > 0,
    keepalived: findFloatingAddress(state) !== undefined,
    // The next commit of any source may add a chart, a kustomization or an encrypted file.
    git: hasSources,
    bubblewrap: hasSources,
    helm: hasSources,
    kustomize: hasSources,
    sops: hasSources,
    cosign: automationsOf(state, "policy").some(({ spec }) => spec.signature !== undefined),
  };
}
