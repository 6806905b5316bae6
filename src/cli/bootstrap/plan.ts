// Runs all checks of `skein node add`, and describes what it would do.

import type { ApiClient } from "../../api/client/client.ts";
import type { NodeView, StatusView } from "../../api/contract/index.ts";
import { readPackageManifest } from "../../features/upgrade/io/package.ts";
import { pluralize } from "../../lib/index.ts";
import { formatTable } from "../output/table.ts";
import { CliError } from "../session/cli-error.ts";
import { connect } from "../session/connection.ts";
import type { Session } from "../session/session.ts";
import { checkAddressRange, planAddressRange } from "./address-range.ts";
import { listInstallablePackages } from "./change-host.ts";
import { checkHost, checkNames, refuseRepeatedHosts } from "./check-hosts.ts";
import { checkNetwork } from "./check-network.ts";
import {
  apiUrl,
  chooseDestination,
  type Destination,
  findOwnClusterId,
  refuseHostsOfOtherContexts,
  refuseOtherClusters,
} from "./destination.ts";
import { Findings } from "./findings.ts";
import { type Host, inspectHost, isMember, needsInstall } from "./inspect-host.ts";
import { logInAsRoot } from "./log-in.ts";
import { loadNodeBinary } from "./program-archive.ts";
import type { AddRequest } from "./request.ts";
import { SshShell } from "./ssh-shell.ts";

type Cluster = {
  readonly client: ApiClient;
  readonly status: StatusView;
  readonly nodes: readonly NodeView[];
};

export type Plan = {
  readonly request: AddRequest;
  readonly destination: Destination;
  /** Sorted by name, so that the same host creates the cluster whatever the order of the arguments. */
  readonly hosts: readonly Host[];
  /** Undefined if the cluster is yet to be created. */
  readonly clusterId: string | undefined;
  /** Undefined until one of its daemons runs. */
  readonly cluster: Cluster | undefined;
  readonly addresses: ReadonlyMap<Host, string>;
  /** The service address range of a new cluster, unless it is the default. */
  readonly addressRange: string | undefined;
  readonly nodeBinaries: ReadonlyMap<string, Buffer>;
};

/** Changes nothing. The hosts' connections are added to `shells`. @throws CliError with all problems */
export async function planNodes(
  session: Session,
  request: AddRequest,
  root: string,
  shells: AsyncDisposableStack,
): Promise<Plan> {
  const { environment } = session;
  const urls = request.hosts.map(({ target }) => target.url);
  const destination = chooseDestination(urls, request.flags, environment);
  let cluster =
    destination.kind === "named" ? await readCluster(session, session.client) : undefined;
  const findings = new Findings();
  const hosts = await inspectHosts(session, request, shells, findings);
  const clusterId = cluster?.status.clusterId ?? findOwnClusterId(destination, hosts, environment);
  // A host that could not be inspected may be the one that identifies the cluster.
  const isClusterKnown =
    clusterId !== undefined || destination.kind === "new" || hosts.length === urls.length;
  if (isClusterKnown) refuseOtherClusters(hosts, clusterId, findings);
  refuseHostsOfOtherContexts(destination, hosts, environment, findings);
  const running = hosts
    .filter(isMember)
    .find((host) => host.clusterId === clusterId && host.service === "running");
  if (running !== undefined)
    cluster ??= await findings.attempt(running.url, () =>
      readCluster(session, connectTo(session, running)),
    );
  if (cluster !== undefined) checkCluster(cluster, { destination, hosts, root }, findings);
  for (const host of hosts) checkHost(host, request, findings);
  checkNames(hosts, cluster?.nodes ?? [], findings);
  const clusterRange = cluster?.status.addressRange;
  if (clusterRange !== undefined && request.settings.names !== "off")
    checkAddressRange(hosts, clusterRange, findings);
  const addressRange =
    clusterId === undefined ? planAddressRange(hosts, request.settings, findings) : undefined;

  const { port } = request.settings.listen;
  const voters = listVoterAddresses(cluster?.nodes ?? []);
  if (!hosts.every(isMember)) session.note(`checking port ${port} between the nodes\n`);
  const reached = await checkNetwork(hosts, { port, voters }, findings);
  // If no member took part in the test, the join finds the address that the cluster sees.
  const isTested = clusterId === undefined || hosts.some(isMember);
  const addresses = new Map(
    [...reached].filter(([host]) => isTested || host.advertise !== undefined),
  );

  const nodeBinaries = new Map<string, Buffer>();
  for (const arch of new Set(hosts.filter(needsInstall).flatMap((host) => host.arch ?? []))) {
    await findings.attempt(`${arch} hosts`, async () => {
      nodeBinaries.set(
        arch,
        await loadNodeBinary(session, root, arch, request.flags.nodePackage ?? []),
      );
    });
  }
  session.signal.throwIfAborted();
  findings.report(session.note);
  return { request, destination, hosts, clusterId, cluster, addresses, addressRange, nodeBinaries };
}

/** One at a time, because ssh and sudo may ask questions. */
async function inspectHosts(
  session: Session,
  request: AddRequest,
  shells: AsyncDisposableStack,
  findings: Findings,
): Promise<readonly Host[]> {
  const hosts: Host[] = [];
  for (const { target, name, advertise } of request.hosts) {
    session.signal.throwIfAborted();
    const { url } = target;
    session.note(`checking ${url}\n`);
    const shell = shells.use(new SshShell(target, session));
    await findings.attempt(url, async () => {
      const sshAddress = await logInAsRoot(session, shell, request.sudoPassword);
      const facts = await inspectHost(shell, request.settings);
      const chosen = needsInstall(facts) && {
        name: name ?? facts.name,
        dataDirectory: request.variables["SKEIN_DATA_DIR"] ?? facts.dataDirectory,
      };
      hosts.push({ ...facts, ...chosen, url, shell, sshAddress, advertise });
    });
  }
  return refuseRepeatedHosts(hosts, findings).toSorted((left, right) =>
    left.name.localeCompare(right.name, "en"),
  );
}

export function connectTo({ environment }: Session, host: Host): ApiClient {
  return connect({ host: apiUrl(host) }, environment);
}

async function readCluster({ signal }: Session, client: ApiClient): Promise<Cluster> {
  const { role } = await client.call("whoami", { signal });
  if (role !== "admin")
    throw new CliError("forbidden", `The role ${role} may not add nodes. Use an admin token.`);
  const status = await client.call("status", { signal });
  return { client, status, nodes: await client.call("listNodes", { signal }) };
}

function checkCluster(
  { status, nodes }: Cluster,
  { destination, hosts, root }: Pick<Plan, "destination" | "hosts"> & { readonly root: string },
  findings: Findings,
): void {
  if (hosts.every(isMember)) return;
  const subject = `cluster ${status.clusterName ?? status.clusterId}`;
  if (!hosts.some(isMember))
    findings.warn(
      subject,
      "Its connections to the new hosts are not tested, and a host that blocks them joins as outbound-only. To test them, also name one of its nodes.",
    );
  const startsMember = hosts.some((host) => isMember(host) && host.service !== "running");
  if (!status.quorum.hasQuorum && !startsMember)
    findings.refuse(
      subject,
      "It has no quorum, so no node can join. Start the nodes that are down.",
    );
  const other = nodes.find((node) => !hosts.some((host) => host.name === node.name));
  if (destination.kind === "resumed" && other !== undefined)
    findings.refuse(
      subject,
      `It has other nodes than these hosts, such as ${other.name}. To join it, use --context ${destination.context}.`,
    );
  const { version } = readPackageManifest(root);
  const releaseOf = (name: string) => name.split("+").at(0);
  if (releaseOf(status.version) !== releaseOf(version))
    findings.warn(
      subject,
      `It runs ${status.version}, and the new nodes get ${version}. Upgrade the older ones.`,
    );
}

export function listVoterAddresses(nodes: readonly NodeView[]): readonly string[] {
  return nodes
    .filter(({ role, status }) => status === "ready" && (role === "leader" || role === "voter"))
    .map(({ address }) => address);
}

/** The plan as `--dry-run --json` prints it. */
export function viewPlan(plan: Plan) {
  const { destination, hosts, clusterId, cluster, addresses } = plan;
  return {
    clusterId: clusterId ?? null,
    context: destination.context ?? null,
    ...(plan.addressRange !== undefined && { addressRange: plan.addressRange }),
    hosts: hosts.map((host) => ({
      url: host.url,
      name: host.name,
      address:
        addresses.get(host) ??
        cluster?.nodes.find(({ name }) => name === host.name)?.address ??
        null,
      steps: listSteps(plan, host),
    })),
  };
}

function listSteps({ request, hosts, clusterId }: Plan, host: Host): readonly string[] {
  const steps: string[] = [];
  if (request.flags.installMissing) {
    const packages = listInstallablePackages(host);
    if (packages.length > 0) steps.push(`install ${packages.join(", ")}`);
    if (host.stoppedEngine !== undefined) steps.push(`start ${host.stoppedEngine}`);
  }
  if (clusterId === undefined && host === hosts[0]) steps.push("create the cluster");
  else if (!isMember(host)) steps.push("join");
  else if (host.service === "absent") steps.push("install Skein again");
  else if (host.service === "stopped") steps.push("start Skein");
  return steps;
}

export function formatPlan(plan: Plan): string {
  const { clusterId, context, hosts } = viewPlan(plan);
  const status = plan.cluster?.status;
  const size = status === undefined ? "" : ` of ${pluralize(status.nodes.total, "node")}`;
  const cluster =
    clusterId === null
      ? `New cluster${plan.addressRange === undefined ? "" : ` with service addresses in ${plan.addressRange}`}`
      : `Existing cluster ${status?.clusterName ?? clusterId}${size}`;
  const rows = hosts.map(({ url, name, address, steps }) => [
    url,
    name,
    address ?? "-",
    steps.join("; ") || "none",
  ]);
  return `${cluster}${context === null ? "" : `, context ${context}`}:\n${formatTable(["HOST", "NODE", "ADDRESS", "STEPS"], rows)}`;
}
