// The admission policies that a service spec from a non-admin token must pass.

import { shellQuoteIfNeeded } from "../../../lib/shell-quote.ts";
import {
  containerImages,
  containersOf,
  coversPort,
  findPrivilegedSettings,
  type ServiceSpec,
  withoutPin,
} from "../../spec/index.ts";
import { anyHost } from "../../spec/network/ingress-patterns.ts";
import { networksOf } from "../../spec/network/network-names.ts";
import { parseBindAddress } from "../../spec/network/port-address.ts";
import { listSharedPorts } from "../../spec/network/port-claims.ts";
import { resolveTemplatedName, sampleName } from "../../spec/templates/resolve-name.ts";
import { serviceKeyOf } from "../cluster-state.ts";
import { isInRange, parseCidr } from "../network/address-range.ts";
import { findPriority } from "../scheduling/priority-classes.ts";
import {
  continuesBackups,
  findBackupSecretReads,
  findUnapprovedBackups,
} from "./backup-policies.ts";
import { overlaps } from "./overlap.ts";
import { specsOf } from "./owners.ts";
import { formatPortRefusal, listReservations, reservedByAdmin } from "./port-owners.ts";
import type { Ownership } from "./resource.ts";
import { boundPorts, hostVolumesOf, type ResourceUse, resourceUses } from "./resource-uses.ts";
import type { Tenant } from "./tenant.ts";

export type Denial = {
  readonly code: "forbidden" | "port_taken";
  readonly message: string;
  /** The next step, which the API appends. `apply` returns only the message. */
  readonly remedy?: string;
};

/** A service under admission review, and the tenant that submits it. */
type Review = {
  readonly tenant: Tenant;
  readonly spec: ServiceSpec;
  /** For messages: `submit shop/web`. */
  readonly action: string;
  /** The nodes' HTTP and HTTPS ports. They are observed state, so the state machine has none. */
  readonly ingressPorts: readonly number[];
};

type Policy = (review: Review) => Denial | undefined;

/** The first denial counts. The state machine runs these too. */
export const policies: readonly Policy[] = [
  ({ tenant, spec }) => checkNamespace(tenant, spec.namespace),
  checkConfinement,
  checkBackups,
  ...[checkOwnership, checkImageNames, checkDnsNames, checkPriority].map(
    (policy): Policy =>
      (review) =>
        review.tenant.isWholeCluster ? undefined : policy(review),
  ),
];

export function forbidden(message: string, remedy?: string): Denial {
  return { code: "forbidden", message, ...(remedy && { remedy }) };
}

export function checkNamespace(tenant: Tenant, namespace: string): Denial | undefined {
  return tenant.has(namespace)
    ? undefined
    : forbidden(
        tenant.describeLimit(`not for "${namespace}"`),
        "Ask an admin for a token that covers it.",
      );
}

export function checkPrivileges(action: string, privileges: readonly string[]): Denial | undefined {
  if (privileges.length === 0) return undefined;
  return forbidden(
    `Only an admin may ${action}: it gains access outside its containers through ${privileges.join(", ")}.`,
    "Ask an admin, or remove those settings.",
  );
}

function checkConfinement(review: Review) {
  return checkPrivileges(review.action, [
    ...findPrivilegedSettings(review.spec),
    ...findPortPrivileges(review),
    ...findVolumePrivileges(review),
    ...findStateBackupPrivileges(review),
  ]);
}

function findPortPrivileges({ tenant: { state }, spec, ingressPorts }: Review): readonly string[] {
  const ports = boundPorts(spec);
  // The proxy shares its ports with a service only where it reads the connections.
  const unread = ports.filter(
    ({ protocol, mode, count }) => protocol === "tcp" && (mode === "host" || count !== undefined),
  );
  const isServiceAddress = (address: string) =>
    state.addresses !== undefined && isInRange(parseCidr(state.addresses.range), address);
  return [
    ...ingressPorts
      .filter((number) => unread.some((port) => coversPort(port, number)))
      .map((number) => `exclusive use of port ${number}, which serves all ingress hosts`),
    ...ports.flatMap(({ address }) =>
      address !== undefined && (parseBindAddress(address) !== address || isServiceAddress(address))
        ? `a port on the address ${address}`
        : [],
    ),
  ];
}

/** An engine mounts whatever has the name, such as a volume that an admin defined as a host path. */
function findVolumePrivileges({ tenant, spec }: Review): readonly string[] {
  const borrowed = tenant.ownSpecs
    .filter((each) => hostVolumesOf(each).length === 0)
    .flatMap(resourceUses);
  const onHost = specsOf(tenant.state).flatMap(hostVolumesOf);
  const names = resourceUses(spec)
    .filter((use) => onHost.some((name) => overlaps(use, { kind: "volume", name })))
    .filter((use) => !borrowed.some((each) => overlaps(use, each) && each.access === use.access))
    .map(({ name }) => `the volume ${name}, which is a directory of the host`);
  return [...new Set(names)];
}

function checkBackups({ tenant, spec, action }: Review) {
  const [unapproved] = findUnapprovedBackups(tenant, spec);
  if (unapproved !== undefined) {
    const { source, backup } = unapproved;
    return forbidden(
      `Only an admin may ${action}: it has a new or changed \`x-backup\` on ${source}.`,
      `An admin can approve its repository: skein owner set repository ${shellQuoteIfNeeded(backup.repository)} ${spec.namespace}`,
    );
  }
  const secrets = findBackupSecretReads(tenant, spec);
  return checkPrivileges(
    action,
    secrets.map((name) => `the secret ${name} of a volume's backups`),
  );
}

/** That secret opens the secrets of all namespaces, and the keys of the cluster's CA. */
function findStateBackupPrivileges({ tenant, spec }: Review): readonly string[] {
  const secret = tenant.state.clusterBackup?.spec?.secret;
  const isRead = resourceUses(spec).some(
    ({ kind, name, access }) => kind === "secret" && name === secret && access !== "backup",
  );
  return isRead ? [`the secret ${secret} of the cluster's backup`] : [];
}

function checkOwnership({ tenant, spec }: Review): Denial | undefined {
  const use = resourceUses(spec).find(
    (each) => isForeign(tenant, each) && !continuesBackups(tenant.state, spec, each),
  );
  if (use === undefined) return undefined;
  const { kind, name, access } = use;
  const deny = (rest: string) => forbidden(tenant.describeLimit(rest));
  if (kind === "port") {
    const [reserved] = listReservations(tenant.state)
      .filter((reservation) => overlaps(use, reservation))
      .flatMap((reservation) =>
        boundPorts(spec).flatMap((port) => listSharedPorts(port, reservation)),
      );
    if (reserved !== undefined) {
      const request = {
        subject: `Service ${serviceKeyOf(spec)}`,
        namespace: spec.namespace,
        port: reserved,
      };
      return { code: "port_taken", message: formatPortRefusal(request, reservedByAdmin) };
    }
    const message = `Service ${serviceKeyOf(spec)} cannot have the published port ${name}: another namespace has it. Publish another port, or ask an admin to release it.`;
    return { code: "port_taken", message };
  }
  if (kind === "host") return checkHostUse(tenant, use);
  if (kind === "dns")
    return deny(
      `and another namespace owns the DNS name ${name}. Rename it in ${serviceKeyOf(spec)}, or ask an admin to deploy the service`,
    );
  if (access === "write") return deny(`and may only read the volume ${name}`);
  if (access === "export") return deny(`and may not schedule exports of the volume ${name}`);
  return forbidden(tenant.describeForeign(use, ` that ${serviceKeyOf(spec)} uses`));
}

function isForeign(tenant: Tenant, use: ResourceUse): boolean {
  return !tenant.uses(use) && (!tenant.owns(use) || shadowsBorrowedPath(tenant, use));
}

export function checkHostUse(tenant: Tenant, use: ResourceUse): Denial | undefined {
  if (!isForeign(tenant, use)) return undefined;
  return forbidden(
    tenant.describeLimit(
      use.name === anyHost
        ? "and a rule without a host name would get the unmatched requests of all namespaces. Name a host"
        : `and another namespace owns the host name ${use.name}. An admin can share it, or free it with \`skein owner release host ${shellQuoteIfNeeded(use.name)}\``,
    ),
  );
}

/** A longer path would capture the requests of a namespace that an admin has granted a path. */
function shadowsBorrowedPath(tenant: Tenant, use: ResourceUse): boolean {
  const { kind, access = "" } = use;
  return (
    kind === "host" &&
    tenant.listUses(use, "others").some((other) => access.startsWith(other.access ?? ""))
  );
}

/** Keeps one token from filling the cluster's table of owners. */
export const maxOwnedPerNamespace = 5_000;

export function checkOwnedCount(
  { owners }: Tenant,
  claims: readonly Pick<Ownership, "namespace">[],
  namespaces: readonly string[],
): Denial | undefined {
  if (claims.length === 0) return undefined;
  const owned = Map.groupBy([...owners.values(), ...claims], ({ namespace }) => namespace);
  const full = namespaces.find((each) => (owned.get(each)?.length ?? 0) > maxOwnedPerNamespace);
  if (full === undefined) return undefined;
  return forbidden(
    `Namespace ${full} would own more than ${maxOwnedPerNamespace} names and ports. Release those that it no longer needs. See: skein owner ls`,
  );
}

/**
 * An engine reads a name of hex digits as an image ID prefix, regardless of who owns that image.
 */
function checkImageNames({ tenant, spec }: Review) {
  const image = containersOf(spec.template)
    .flatMap(({ template }) => containerImages(template))
    .map((each) => withoutPin(resolveTemplatedName(each, spec)))
    .find(
      (name) => /^(?:sha256:)?[0-9a-f]+$|\{\{/.test(name) && !tenant.uses({ kind: "image", name }),
    );
  if (image === undefined) return undefined;
  return forbidden(
    tenant.describeLimit(
      `and the image ${image} of ${serviceKeyOf(spec)} could match any image. Write it as NAME:TAG`,
    ),
  );
}

/** A name with a dot would capture other namespaces' lookups of a qualified or a public name. */
function checkDnsNames({ tenant, spec }: Review) {
  const dotted = resourceUses(spec).filter(
    (use) => use.kind === "dns" && /[.{]/.test(use.name) && !tenant.uses(use),
  );
  for (const network of dotted.length === 0 ? [] : networksOf(spec)) {
    const isShared =
      !tenant.owns({ kind: "network", name: network }) ||
      tenant.othersSpecs.some((other) => networksOf(other).has(network));
    const name = dotted
      .filter((use) => use.name.toLowerCase().startsWith(`${network.toLowerCase()}/`))
      .map((use) => use.name.slice(network.length + 1))
      .find((each) => /[.{]/.test(sampleName(each)));
    if (!isShared || name === undefined) continue;
    return forbidden(
      tenant.describeLimit(
        `and ${serviceKeyOf(spec)} would have the DNS name ${name} on the shared network ${network}. Use a name without dots, or ask an admin to deploy it`,
      ),
    );
  }
  return undefined;
}

function checkPriority({ tenant, spec }: Review) {
  // A class that does not exist yet could get any value.
  const namesClass = spec.template.sandbox?.scheduling?.priorityClass !== undefined;
  const ofClass = namesClass ? (findPriority(tenant.state, spec)?.value ?? Infinity) : 0;
  if (Math.max(spec.placement.priority ?? 0, ofClass) <= 0) return undefined;
  return forbidden(
    tenant.describeLimit(
      `and a priority above 0 would let ${serviceKeyOf(spec)} preempt other services`,
    ),
    "Lower it, or ask an admin to deploy it.",
  );
}
