// Words which data a deploy would leave behind, and how to move it.

import { shellQuoteIfNeeded as quote } from "../../../lib/shell-quote.ts";
import type { ServiceSpec } from "../../../model/spec/index.ts";
import { describeLabel, leaveDataLabel } from "../../../model/spec/overrides.ts";
import {
  type ClusterState,
  describeData,
  locationNodeName,
  type StorageLocation,
  type StorageMount,
  serviceKeyOf,
} from "../../../model/state/index.ts";
import type { StorageUse } from "../../../model/state/volumes/storage-record.ts";
import { describeMount } from "../describe-mount.ts";

/** Recorded data that a service will no longer see. */
export type Abandoned = {
  readonly spec: ServiceSpec;
  readonly use: StorageUse;
  /** The engine volume or host path that has the data. */
  readonly source: string;
  readonly location: StorageLocation;
  /** The declared storage that takes its place. */
  readonly mount: StorageMount | undefined;
  /** The service has such a mount, or is a database that would create new files without one. */
  readonly isReplaced: boolean;
};

export function describeWarning(state: ClusterState, abandoned: Abandoned): string {
  const { spec, use, source, location, mount } = abandoned;
  const storage = `${mount ? describeMount(mount) : "new storage"} at ${mount?.spec?.target ?? use.target}`;
  const condition = use.service === serviceKeyOf(spec) ? "" : `If it replaces ${use.service}, `;
  return `${condition}${serviceKeyOf(spec)} starts with ${storage}, which may be empty, and leaves ${describeData(source)} behind on ${locationNodeName(state, location)}. To keep using the data, undo the change, or export and import it. See: skein volume ls`;
}

export function describeRefusal(state: ClusterState, abandoned: Abandoned): string {
  const { spec, use, source, location, mount } = abandoned;
  const [key, node] = [serviceKeyOf(spec), locationNodeName(state, location)];
  const writer = use.service === key ? "it" : use.service;
  const place = source.startsWith("/") ? source : `volume ${source}`;
  const stop = state.services.has(use.service) ? `\`skein stop ${use.service}\`, then ` : "";
  return [
    `${key} would start without its data: the files that ${writer} has written to ${use.target} are in ${place} on ${node}, ${mount ? `not in ${describeMount(mount)}` : "which it does not mount"}.`,
    mount === undefined
      ? `To keep them, ${use.name === use.service ? "undo the change, and first mount a named volume" : "mount that"} at ${use.target}.`
      : `To copy them, run ${stop}${formatCopy(source, mount.name, node)}`,
    `To start without them, ${describeLabel(spec, leaveDataLabel, source)}.`,
  ].join("\n  ");
}

function formatCopy(from: string, to: string, node: string): string {
  const read = from.startsWith("/")
    ? `tar -C ${quote(from)} -c .`
    : `skein volume export ${from} - --node ${node}`;
  const write = to.startsWith("/")
    ? `(mkdir -p ${quote(to)} && tar -C ${quote(to)} --numeric-owner -x)`
    : `skein volume import ${to} - --node ${node}`;
  const where = from.startsWith("/") || to.startsWith("/") ? ` as root on ${node}` : "";
  return `this${where}, and deploy again: ${read} | ${write}`;
}
