// Decides which cluster the hosts are for, and keeps its context.

import { existsSync } from "node:fs";
import { systemDataDirectory } from "../../lib/io/service-unit.ts";
import { resolveNodePaths } from "../../node/paths.ts";
import { CliError } from "../session/cli-error.ts";
import { findLocalSocket, parseSshUrl } from "../session/connection.ts";
import { type Context, changeContexts, readContexts } from "../session/contexts/context-file.ts";
import { localContext } from "../session/contexts/select-context.ts";
import type { Findings } from "./findings.ts";
import { type Host, isMember } from "./inspect-host.ts";
import type { AddFlags } from "./request.ts";

/**
 * - `named`: the cluster of `--context` or `--host`.
 * - `resumed`: a context has only hosts of this command, as after an earlier run of it.
 * - `new`: the context does not exist yet.
 */
export type Destination =
  | { readonly kind: "named"; readonly context: string | undefined }
  | { readonly kind: "resumed" | "new"; readonly context: string };

const defaultContext = "default";

/**
 * The current context and the environment never select the cluster: joining one by accident would
 * hand its secrets and tasks to the hosts.
 *
 * @throws CliError if the user could mean either a new cluster or an existing one
 */
export function chooseDestination(
  urls: readonly string[],
  flags: AddFlags,
  environment: NodeJS.ProcessEnv,
): Destination {
  if ((flags.context ?? flags.host) !== undefined) return { kind: "named", context: flags.context };
  const { current, contexts } = readContexts(environment);
  const resumable = Object.entries(contexts)
    .filter(([, context]) => hasOnlyHosts(context, urls))
    .map(([name]) => name);
  if (flags.new !== undefined) {
    if (resumable.includes(flags.new)) return { kind: "resumed", context: flags.new };
    if (!Object.hasOwn(contexts, flags.new)) return { kind: "new", context: flags.new };
    throw new CliError(
      "conflict",
      `Context "${flags.new}" already exists, with other hosts. Choose another name, or add the hosts to its cluster with --context ${flags.new} instead of --new.`,
    );
  }
  const [resumed] = resumable;
  if (resumed !== undefined) return { kind: "resumed", context: resumed };
  const known =
    environment["SKEIN_CONTEXT"] ||
    current ||
    (hasLocalDaemon(environment) ? localContext : Object.keys(contexts).at(0));
  const host = environment["SKEIN_HOST"];
  if (!host && known === undefined) return { kind: "new", context: defaultContext };
  const flag = host ? `--host ${host}` : `--context ${known}`;
  throw new CliError(
    "usage",
    `You already have a cluster, so say which one these hosts are for. Add ${flag} to join it, or --new NAME to create another.`,
  );
}

/** Ignores users and socket paths, which do not change the host. */
function hasOnlyHosts({ hosts }: Context, urls: readonly string[]): boolean {
  return hosts.every((saved) => urls.some((url) => isSameHost(saved, url)));
}

function isSameHost(saved: string, url: string): boolean {
  const left = parseSshUrl(saved);
  const right = parseSshUrl(url);
  return left?.host === right?.host && left?.port === right?.port;
}

function hasLocalDaemon(environment: NodeJS.ProcessEnv): boolean {
  return existsSync(findLocalSocket(environment));
}

/** Returns the cluster that the hosts themselves have begun, for a destination that is not named. */
export function findOwnClusterId(
  { context = "" }: Destination,
  hosts: readonly Host[],
  environment: NodeJS.ProcessEnv,
): string | undefined {
  const saved = readContexts(environment).contexts[context]?.hosts ?? [];
  const own = hosts.filter(({ url }) => saved.some((host) => isSameHost(host, url))).find(isMember);
  if (own !== undefined) return own.clusterId;
  // If no host would join, the command only saves a context, as on a second workstation.
  return hosts.every(isMember) ? hosts[0]?.clusterId : undefined;
}

export function refuseOtherClusters(
  hosts: readonly Host[],
  clusterId: string | undefined,
  findings: Findings,
): void {
  for (const host of hosts) {
    if (!isMember(host) || host.isRemoved || host.clusterId === clusterId) continue;
    const alternative =
      clusterId === undefined && host.service === "running"
        ? ` To add the other hosts to that cluster, use --host ${apiUrl(host)}.`
        : "";
    findings.refuse(
      host.url,
      `It belongs to another cluster, ${host.clusterId}. Leave it out, or uninstall Skein there and move ${host.dataDirectory} away.${alternative}`,
    );
  }
}

/** SSH does not verify the cluster, so a context that lists a reused host would follow it. */
export function refuseHostsOfOtherContexts(
  destination: Destination,
  hosts: readonly Host[],
  environment: NodeJS.ProcessEnv,
  findings: Findings,
): void {
  for (const [name, context] of Object.entries(readContexts(environment).contexts)) {
    if (name === destination.context) continue;
    for (const { url } of hosts.filter((host) => !isMember(host))) {
      if (context.hosts.some((saved) => isSameHost(saved, url)))
        findings.refuse(
          url,
          `Context ${name} still lists it, and would send its commands there. Replace or remove that context, or join its cluster with --context ${name}.`,
        );
    }
  }
}

/** Returns the address of a host's API, for a context. */
export function apiUrl({ url, dataDirectory }: Host): string {
  return dataDirectory === systemDataDirectory
    ? url
    : url + resolveNodePaths(dataDirectory).apiSocket;
}

/**
 * Adds hosts to the destination's context, unless that connects by other means than SSH. A new
 * context becomes the current one only if commands had no cluster to go to.
 */
export function saveContext(
  { kind, context: name }: Destination,
  hosts: readonly Host[],
  environment: NodeJS.ProcessEnv,
): void {
  if (name === undefined || name === localContext || hosts.length === 0) return;
  changeContexts(environment, (file) => {
    const before = file.contexts[name];
    const saved = before?.hosts ?? [];
    if (saved.some((host) => parseSshUrl(host) === undefined)) return file;
    const context = { ...before, hosts: [...new Set([...saved, ...hosts.map(apiUrl)])] };
    const becomesCurrent =
      kind === "new" && file.current === undefined && !hasLocalDaemon(environment);
    return {
      ...file,
      ...(becomesCurrent && { current: name }),
      contexts: { ...file.contexts, [name]: context },
    };
  });
}
