// Refuses the commands that some member is too old to apply as the others do.
// See docs/design/consensus.md#what-an-earlier-release-can-read.

import type { Comparison } from "../../../lib/outline.ts";
import { containersOf, parseImageFingerprint, type ServiceSpec } from "../../spec/index.ts";
import { findMisinterpretedSetting } from "../../spec/legacy-spec.ts";
import { type FrozenRelease, frozenReleases } from "../../spec/releases/frozen-releases.ts";
import type { ClusterState } from "../cluster-state.ts";
import { isPrefixPattern } from "../namespace-scope.ts";
import {
  clusterVersionOf,
  contentImagesMinVersion,
  dataBackupMinVersion,
  discoveryMinVersion,
  maxClusterVersion,
  podWritesMinVersion,
  prefixTokensMinVersion,
  upgradeRemedy,
  type VersionInputs,
} from "./cluster-version.ts";
import type { Command } from "./command.ts";
import { parseCommand } from "./command-codec.ts";
import { nameFeature } from "./feature-names.ts";

/** What a command needs: a feature, as the subject of a sentence, and its cluster version. */
type Requirement = { readonly name: string; readonly rules: number };

/** Values that an older schema accepts, but that mean something else to its release. */
const meaningGates: readonly (Requirement & {
  readonly appliesTo: (command: Command) => boolean;
})[] = [
  {
    rules: contentImagesMinVersion,
    name: "Image distribution between nodes",
    appliesTo: inSomeService((spec) =>
      containersOf(spec.template).some(
        ({ template }) => parseImageFingerprint(template.image) !== undefined,
      ),
    ),
  },
  {
    rules: discoveryMinVersion,
    name: "A UDP port that is published on every node",
    appliesTo: inSomeService(({ ports }) => ports.some(({ protocol }) => protocol === "udp")),
  },
  {
    rules: dataBackupMinVersion,
    name: "Restoring a host path",
    appliesTo: (command) =>
      command.kind === "lock_volumes" && command.lock.volumes.some((name) => name.startsWith("/")),
  },
  {
    rules: podWritesMinVersion,
    name: "A Lease",
    appliesTo: (command) => command.kind === "put_object" && command.object.kind === "Lease",
  },
  {
    rules: prefixTokensMinVersion,
    name: "A token for a namespace prefix",
    appliesTo: (command) =>
      command.kind === "put_token" && (command.token.namespaces ?? []).some(isPrefixPattern),
  },
];

function inSomeService(has: (spec: ServiceSpec) => boolean): (command: Command) => boolean {
  return (command) => command.kind === "put_services" && command.specs.some(has);
}

/**
 * If a command needs a higher cluster version, returns an error that names the nodes to upgrade.
 */
export function checkVersionGates(proposed: Command, inputs: VersionInputs): string | undefined {
  const rules = clusterVersionOf(inputs.state);
  if (rules >= maxClusterVersion) return undefined;
  // Only what this release decodes reaches its state. The store rejects a malformed command.
  const { command } = parseCommand(proposed);
  if (command === undefined) return undefined;
  const required = findNewerMeaning(command, rules) ?? findNewerShape(command, rules);
  if (required === undefined) return undefined;
  const remedy = upgradeRemedy(required.rules, inputs);
  return `${required.name} requires a newer version of Skein on every node. ${remedy}`;
}

/** Separates what all members can read of a command from the rest. */
export function compareWithClusterVersion<Given extends Command>(
  command: Given,
  state: ClusterState,
): Comparison<Given> {
  const [oldest] = listPossibleReleases(clusterVersionOf(state));
  return oldest?.command.compare(command) ?? { known: command, unknown: [] };
}

function findNewerMeaning(command: Command, rules: number): Requirement | undefined {
  const gate = meaningGates.find((gate) => gate.rules > rules && gate.appliesTo(command));
  if (gate !== undefined) return gate;
  if (rules >= discoveryMinVersion || command.kind !== "put_services") return undefined;
  const name = findMisinterpretedSetting(command.specs);
  return name === undefined ? undefined : { name, rules: discoveryMinVersion };
}

/** Finds a field or value that an older member would reject, or drop from its state. */
function findNewerShape(command: Command, rules: number): Requirement | undefined {
  // These set the version: the first has no other members, and the second waits for all of them.
  if (command.kind === "bootstrap" || command.kind === "raise_rules") return undefined;
  // Newest first, so that the error names every node that stands in the way.
  let required = maxClusterVersion;
  for (const release of listPossibleReleases(rules).toReversed()) {
    const [part] = release.command.compare(command).unknown;
    if (part !== undefined) return { name: nameFeature(command, part), rules: required };
    required = release.clusterVersion;
  }
  return undefined;
}

/**
 * The earlier releases that a member may run at a cluster version, oldest first. No release ended
 * at versions 2 to 5, so they count as the release before them, which can read less.
 */
function listPossibleReleases(rules: number): readonly FrozenRelease[] {
  if (rules >= maxClusterVersion) return [];
  const oldest = frozenReleases.findLastIndex(({ clusterVersion }) => clusterVersion <= rules);
  return frozenReleases
    .slice(oldest)
    .filter((release) => release.clusterVersion < maxClusterVersion);
}
