import {
  containersOf,
  fingerprintIn,
  newerSetting,
  type ServiceSpec,
  volumeSourcesOf,
} from "../../spec/index.ts";
import type { ClusterNode, ClusterState, Token } from "../cluster-state.ts";
import type { Observations } from "../observations.ts";
import type { Command } from "./command.ts";

/**
 * The highest cluster version that this release supports. All nodes must apply the log identically,
 * but are upgraded one at a time. So the cluster keeps its version until all members report a
 * higher one, and the raise is itself a log entry. The stored key is `rules`.
 *
 * 1: release 0.1.
 * 2: public-key tokens, and the resources held by tasks of removed services.
 * 3: addresses, networks, secrets and all other new service settings; release 0.2.
 * 4: token roles, names and namespaces, the cluster name, and audit records.
 * 5: default rollbacks skip revisions that never ran or whose job failed.
 * 6: the same if no earlier revision had run.
 * 7: storage records, recorded ownership and the new settings of release 0.3.
 */
export const knownRules = 7;
/** Services have addresses from this cluster version on. */
export const namesRules = 3;
/** All members support images that are pinned by content. */
export const imageRules = 3;
/** Ingress hosts get certificates. */
export const httpsRules = 3;
/** Tokens have roles, and every member keeps an audit log. */
export const rolesRules = 4;
/** A revision is marked if it never ran, or if its job failed. */
export const unrunRules = 5;
/** The mark also applies to a job without a run, and to a first deployment that only waited. */
export const unrunFirstRules = 6;
/** Storage and its owners have records (release 0.3). */
export const storageRules = 7;
const firstRules = 1;

/** The cluster version under which every node applies the next command. */
export function rulesOf({ rules = firstRules }: { readonly rules?: number | undefined }): number {
  return rules;
}

/** Command features and the cluster version that each needs. Older daemons cannot decode them. */
const novelties: readonly {
  readonly rules: number;
  readonly name: string;
  readonly isIn: (command: Command) => boolean;
}[] = [
  {
    rules: 2,
    name: "A public-key token",
    isIn: (command) => command.kind === "put_token" && command.token.publicKey !== undefined,
  },
  {
    rules: 2,
    name: "The host name of an HTTP health check",
    isIn: inSomeService(({ template }) =>
      [template, ...(template.pod?.others ?? [])].some(
        ({ healthCheck: { test } = {} }) => test?.kind === "http" && test.host !== undefined,
      ),
    ),
  },
  {
    rules: imageRules,
    name: "Image distribution between nodes",
    isIn: inSomeService((spec) =>
      containersOf(spec.template).some(
        ({ template }) => fingerprintIn(template.image) !== undefined,
      ),
    ),
  },
  {
    rules: namesRules,
    name: "A file sync volume",
    isIn: ({ kind }) => kind === "bind_volume",
  },
  {
    rules: namesRules,
    name: "A `network_mode` of `host` or `none`",
    isIn: inSomeService(({ template }) => template.networkMode !== undefined),
  },
  {
    rules: namesRules,
    name: "Locking or deleting a volume",
    isIn: ({ kind }) => ["lock_volumes", "unlock_volumes", "forget_volume"].includes(kind),
  },
  {
    rules: namesRules,
    name: "A UDP port that is published on every node",
    isIn: inSomeService(({ ports }) => ports.some(({ protocol }) => protocol === "udp")),
  },
  {
    rules: namesRules,
    name: "Service discovery (`networks`, `x-network`, `x-external` and aliases)",
    isIn: inSomeService(({ network }) => network !== undefined),
  },
  { rules: 3, name: "Autoscaling", isIn: ({ kind }) => kind === "autoscale_service" },
  {
    rules: 3,
    name: "Storing configs, secrets and registry credentials",
    isIn: ({ kind }) => kind === "put_value" || kind === "remove_value",
  },
  {
    rules: httpsRules,
    name: "HTTPS",
    isIn: ({ kind }) => kind === "put_https" || kind === "put_hosts",
  },
  {
    rules: rolesRules,
    name: "A token with a name, namespaces, or the role viewer or deploy",
    isIn: (command) => command.kind === "put_token" && !isFirstToken(command.token),
  },
  { rules: storageRules, name: "A storage record", isIn: ({ kind }) => kind.endsWith("_storage") },
  {
    rules: storageRules,
    name: "`volumes_from` outside a pod",
    isIn: inSomeService(({ template }) => volumeSourcesOf(template).length > 0),
  },
  {
    rules: storageRules,
    name: "Replacing services in one step",
    isIn: (command) => command.kind === "put_services" && command.remove !== undefined,
  },
  {
    rules: storageRules,
    name: "A volume import that replaces a node's data",
    isIn: (command) => command.kind === "unlock_volumes" && command.standsInFor !== undefined,
  },
  { rules: rolesRules, name: "The audit log", isIn: ({ kind }) => kind === "note_deed" },
  { rules: rolesRules, name: "A cluster name", isIn: ({ kind }) => kind === "name_cluster" },
  {
    rules: rolesRules,
    name: "An expected version for a pause or resume",
    isIn: (command) => command.kind === "steer_rollout" && command.expected !== undefined,
  },
  {
    rules: storageRules,
    name: "Recorded ownership",
    isIn: ({ kind }) => kind === "set_owners" || kind === "release_owner",
  },
];

function isFirstToken({ role, name, namespaces }: Token): boolean {
  return (role === "node" || role === "admin") && name === undefined && namespaces === undefined;
}

function inSomeService(has: (spec: ServiceSpec) => boolean): (command: Command) => boolean {
  return (command) => command.kind === "put_services" && command.specs.some(has);
}

/**
 * Catches any other spec field that older members would reject, so that none can be missed above.
 */
function otherNovelty(command: Command, rules: number) {
  if (rules >= namesRules || command.kind !== "put_services") return undefined;
  const name = newerSetting(command.specs, (path) => path.endsWith("healthCheck.test.host"));
  return name === undefined ? undefined : { rules: namesRules, name };
}

type Facts = { readonly state: ClusterState; readonly observations: Observations };

/**
 * The members that do not report support for a cluster version, including those without a report.
 */
export function membersWithout(
  rules: number,
  { state, observations }: Facts,
): readonly ClusterNode[] {
  return [...state.nodes.values()].filter(
    ({ id }) => rulesOf(observations.reports.get(id) ?? {}) < rules,
  );
}

/**
 * If a command needs a higher cluster version, returns an error that names the nodes to upgrade.
 */
export function upgradeNeeded(command: Command, facts: Facts): string | undefined {
  const rules = rulesOf(facts.state);
  const novelty =
    novelties.find((each) => each.rules > rules && each.isIn(command)) ??
    otherNovelty(command, rules);
  if (novelty === undefined) return undefined;
  const remedy = upgradeRemedy(novelty.rules, facts);
  return `${novelty.name} requires a newer version of Skein on every node. ${remedy}`;
}

/** Returns a sentence that says how to reach a cluster version. */
export function upgradeRemedy(rules: number, facts: Facts): string {
  const missing = membersWithout(rules, facts).map(({ id, name }) => {
    const report = facts.observations.reports.get(id);
    return `${name} (${report === undefined ? "version unknown" : report.skeinVersion})`;
  });
  return missing.length === 0
    ? "All nodes have just been upgraded: try again."
    : `Upgrade first: ${missing.join(", ")}.`;
}
