// The frozen releases, and where each has the definitions that its outline is made from.

/** A file below `src/`, and a constant at its top level. It need not be exported. */
export type Definition = readonly [file: string, constant: string];

export type ReleaseSources = {
  readonly name: string;
  readonly commit: string;
  readonly command: Definition;
  readonly spec: Definition;
  readonly backup: Definition;
  readonly backupFormat: Definition;
  /** Release 0.1 had none, which counts as version 1. */
  readonly clusterVersion?: Definition;
};

const firstLayout = {
  command: ["cluster/command-codec.ts", "commandSchema"],
  spec: ["spec/service-spec.ts", "serviceSpecSchema"],
  backup: ["cli/backup-file.ts", "contentSchema"],
  backupFormat: ["cli/backup-file.ts", "newestFormat"],
} as const;

const layout = {
  command: ["model/state/fsm/command-codec.ts", "commandSchema"],
  spec: ["model/spec/service-spec.ts", "serviceSpecSchema"],
  backup: ["features/cluster-backup/io/state/backup-format.ts", "contentSchema"],
  backupFormat: ["features/cluster-backup/io/state/backup-format.ts", "newestFormat"],
  clusterVersion: ["model/state/fsm/cluster-version.ts", "maxClusterVersion"],
} as const;

/** Oldest first. */
export const releaseSources: readonly ReleaseSources[] = [
  { name: "0.1", commit: "7f83205", ...firstLayout },
  {
    name: "0.2",
    commit: "5981e792",
    ...firstLayout,
    clusterVersion: ["cluster/rules.ts", "knownRules"],
  },
  { name: "0.3", commit: "98ce1d67", ...layout },
  { name: "0.4", commit: "cede891cd", ...layout },
  { name: "0.5", commit: "d549d4650", ...layout },
];
