// The versions of the outside programs that Skein supports.

/**
 * The oldest and newest release series of each program. The tests run both, `doctor` compares each
 * node's programs with them, and docs/reference/requirements.md lists them.
 */
export const supportedVersions = {
  docker: { oldest: "20.10", newest: "28.5" },
  podman: { oldest: "5.4", newest: "5.8" },
  nftables: { oldest: "1.0", newest: "1.1" },
  iptables: { oldest: "1.8", newest: "1.8" },
  "btrfs-progs": { oldest: "6.2", newest: "7.1" },
  restic: { oldest: "0.14", newest: "0.19" },
  keepalived: { oldest: "2.2", newest: "2.3" },
  git: { oldest: "2.31", newest: "2.56" },
  bubblewrap: { oldest: "0.8", newest: "0.13" },
  helm: { oldest: "3.14", newest: "4.2" },
  kustomize: { oldest: "5.4", newest: "5.8" },
  sops: { oldest: "3.10", newest: "3.13" },
  cosign: { oldest: "2.5", newest: "3.1" },
} as const;

export type OutsideProgram = keyof typeof supportedVersions;

export const outsidePrograms = Object.keys(supportedVersions) as readonly OutsideProgram[];

/** Every patch release of the oldest and of the newest series is supported. */
export function classifyVersion(
  program: OutsideProgram,
  version: string,
): "too_old" | "supported" | "untested" {
  const { oldest, newest } = supportedVersions[program];
  if (!isAtLeast(version, oldest)) return "too_old";
  return isAtLeast(newest, seriesOf(version)) ? "supported" : "untested";
}

/** `2.3` for `2.3.4`. */
export function seriesOf(version: string): string {
  return version.split(".", 2).join(".");
}

/** Compares dotted version numbers. */
export function isAtLeast(version: string, minimum: string): boolean {
  const parts = version.split(".").map((part) => Number.parseInt(part, 10) || 0);
  const differences = minimum.split(".").map((part, index) => (parts[index] ?? 0) - Number(part));
  return (differences.find((each) => each !== 0) ?? 0) >= 0;
}
