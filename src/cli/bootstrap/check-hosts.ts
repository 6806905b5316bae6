// Decides from their facts whether hosts can become nodes.

import type { NodeView } from "../../api/contract/index.ts";
import { rejoinCommand } from "../../lib/rejoin-command.ts";
import { dockerSnapProblem } from "../install/docker-snap.ts";
import type { Findings } from "./findings.ts";
import { type Host, isMember, needsInstall } from "./inspect-host.ts";
import type { AddRequest } from "./request.ts";

/** Refuses a host that is named twice, and returns the distinct ones. */
export function refuseRepeatedHosts(hosts: readonly Host[], findings: Findings): readonly Host[] {
  const distinct = new Map<string, Host>();
  for (const host of hosts) {
    const first = distinct.getOrInsert(host.systemId, host);
    if (first !== host)
      findings.refuse(host.url, `This is the same host as ${first.url}. Name it once.`);
  }
  return [...distinct.values()];
}

export function checkNames(
  hosts: readonly Host[],
  nodes: readonly Pick<NodeView, "name">[],
  findings: Findings,
): void {
  const remedy = "Change the host name, or set the node names with --name.";
  for (const host of hosts.filter((host) => !isMember(host))) {
    const { url, name } = host;
    if (hosts.some((other) => other !== host && other.name === name))
      findings.refuse(url, `Several hosts are named ${name}. ${remedy}`);
    else if (!host.hasIdentity && nodes.some((node) => node.name === name))
      findings.refuse(
        url,
        `The cluster already has a node ${name}. ${remedy} If this host replaces that node, remove it first.`,
      );
  }
}

export function checkHost(host: Host, request: AddRequest, findings: Findings): void {
  const { url } = host;
  if (host.arch === undefined) {
    findings.refuse(url, `Skein does not run on ${host.platform}. Use Linux on amd64 or arm64.`);
    return;
  }
  if (!host.hasSystemd)
    findings.refuse(
      url,
      "It does not run systemd. Have its process supervisor run `skein daemon`.",
    );
  if (host.isRemoved)
    findings.refuse(
      url,
      `It was removed from its cluster. To add it as a new node, run there: ${rejoinCommand}`,
    );
  if (host.hasDockerSnap) {
    if (isMember(host)) findings.warn(url, dockerSnapProblem);
    else findings.refuse(url, dockerSnapProblem);
  }
  if (!host.hasBtrfs) findings.warn(url, "The kernel lacks btrfs, which replicated volumes need.");
  checkPackages(host, request.flags.installMissing === true, findings);
  if (!isMember(host)) checkPorts(host, request, findings);
  if (!needsInstall(host) && Object.keys(request.variables).length > 0)
    findings.warn(
      url,
      "Skein is already installed, and keeps its settings. To change them, run `sudo skein install` there.",
    );
}

function checkPackages(host: Host, mayInstall: boolean, findings: Findings): void {
  const { url, stoppedEngine } = host;
  // A running node has what it needs. It may use the process runtime, for example.
  const reportRequired = (message: string) =>
    needsInstall(host) ? findings.refuse(url, message) : findings.warn(url, message);
  if (stoppedEngine !== undefined && !mayInstall)
    reportRequired(
      `The container engine is stopped. Enable and start the unit ${stoppedEngine}, or add --install-missing.`,
    );
  if (mayInstall && host.hasApt) return;
  const remedy = host.hasApt
    ? "Install it, or add --install-missing."
    : "There is no apt-get, so install the distribution's equivalent.";
  for (const { debianPackage, feature } of host.missing) {
    if (feature === undefined) reportRequired(`${debianPackage} is missing. ${remedy}`);
    else findings.warn(url, `${debianPackage} is missing, and is needed for ${feature}. ${remedy}`);
  }
}

function checkPorts(
  { url, listeningPorts }: Host,
  { settings }: AddRequest,
  findings: Findings,
): void {
  const { listen, httpPort, httpsPort } = settings;
  if (listeningPorts.includes(listen.port))
    findings.refuse(
      url,
      `Cluster port ${listen.port} is in use, as by Docker Swarm. Stop that program, or choose another port with --listen.`,
    );
  for (const port of [httpPort, httpsPort]) {
    if (port !== undefined && listeningPorts.includes(port))
      findings.warn(
        url,
        `Port ${port} is in use, so Skein cannot serve ingress on it. Stop that program.`,
      );
  }
}
