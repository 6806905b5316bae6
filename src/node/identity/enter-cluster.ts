// Establishes the node's membership at startup: resumes it, joins a cluster or creates one.

import { once } from "node:events";
import { createServer } from "node:net";
import {
  type Clock,
  CodedError,
  codeOf,
  type Logger,
  messageOf,
  type NodeId,
  nodeId,
  type Random,
  randomName,
} from "../../lib/index.ts";
import { readFileBounded } from "../../lib/io/bounded-file.ts";
import { isInstalled } from "../../lib/io/service-unit.ts";
import { rejoinCommand } from "../../lib/rejoin-command.ts";
import { decodeText } from "../../lib/text.ts";
import { type ClusterState, maxClusterVersion } from "../../model/state/index.ts";
import { readAllRoutes } from "../../proxy/discovery/io/local-range.ts";
import { stopProxyAt } from "../../proxy/io/control/proxy-client.ts";
import { decodeToken } from "../../transport/index.ts";
import { type JoinOptions, joinCluster } from "../../transport/io/join/join.ts";
import { splitPeerAddress } from "../../transport/io/peer-address.ts";
import {
  type KeyFile,
  loadClusterKey,
  saveClusterKey,
} from "../../transport/io/pki/cluster-key.ts";
import {
  type Credentials,
  createClusterCredentials,
  loadCredentials,
  saveCredentials,
} from "../../transport/io/pki/credentials.ts";
import type { Identity } from "../../transport/io/pki/identity.ts";
import { chooseAddressRange } from "../choose-address-range.ts";
import { resolveNodePaths } from "../paths.ts";
import { type Settings, SettingsError, wildcardHost } from "../settings.ts";
import {
  chooseAdvertiseAddress,
  configuredAddress,
  listListeningHosts,
} from "./advertise-address.ts";
import { retryJoinWhileSlow } from "./retry-join.ts";

/** The node's membership, and how this daemon obtained it. */
export type ClusterMembership = {
  readonly kind: "created" | "joined" | "resumed";
  /**
   * Whether this node created the cluster. The founder writes the first entries, at a later start
   * if the first was interrupted.
   */
  readonly isFounder: boolean;
  readonly credentials: Credentials;
  /** The key that admits nodes. Only voters hold it. */
  readonly clusterKey: KeyFile | undefined;
  /** The advertised address, as determined at the first start. */
  readonly address: string | undefined;
};

type EnterOptions = {
  readonly settings: Settings;
  readonly identity: Identity;
  /** In a rejoin, the identity whose place the new one takes. */
  readonly formerIdentity?: Identity | undefined;
  /** Whether the operator has confirmed the removal of the node with that identity. */
  readonly mayRemoveFormer?: boolean | undefined;
  readonly clock: Clock;
  readonly random: Random;
  /** Called when a join is repeated because the cluster is slow. */
  readonly onRetry: (message: string) => void;
  readonly signal: AbortSignal;
};

/**
 * Resumes if the data directory has credentials, joins if peers are given, and otherwise creates a
 * cluster.
 * @throws NetworkError, SettingsError
 */
export async function enterCluster(
  options: Omit<EnterOptions, "onRetry"> & { readonly logger: Logger },
): Promise<ClusterMembership> {
  const { settings, logger } = options;
  const saved = loadCredentials(settings.dataDirectory);
  if (saved !== undefined) {
    if (settings.join.length > 0) {
      assertSameCluster(settings, saved);
      logger.info({ clusterId: saved.clusterId }, "already a member, --join is ignored");
    }
    const clusterKey = loadClusterKey(settings.dataDirectory);
    // Migrate a key from the credentials file, which is rewritten without it.
    if (clusterKey !== undefined) saveClusterKey(settings.dataDirectory, clusterKey);
    saveCredentials(settings.dataDirectory, saved);
    // A node that joined has seeds.
    const isFounder = saved.seeds.length === 0;
    return { kind: "resumed", isFounder, credentials: saved, clusterKey, address: undefined };
  }
  // Stop a proxy left running by a former node, whose data directory is gone.
  await stopProxyAt(resolveNodePaths(settings.dataDirectory).proxySocket);
  // Check first, so that an unreachable node neither becomes a member nor uses up a token.
  await assertPortFree(settings);
  const onRetry = (why: string) => logger.warn({ why }, "join is not complete yet; will retry");
  return await enterAsNewMember(settings.dataDirectory, { ...options, onRetry });
}

/** Joins a cluster or creates one, and saves the keys in `directory`, the credentials last. */
export async function enterAsNewMember(
  directory: string,
  options: EnterOptions,
): Promise<ClusterMembership> {
  const membership = options.settings.join.length > 0 ? await join(options) : await create(options);
  if (membership.clusterKey !== undefined) saveClusterKey(directory, membership.clusterKey);
  saveCredentials(directory, membership.credentials);
  return membership;
}

/** @throws SettingsError if the token file cannot be read. */
function readToken({ token, tokenFile }: Settings): string | undefined {
  if (tokenFile === undefined) return token;
  try {
    return decodeText(readFileBounded(tokenFile), tokenFile).trim();
  } catch (error) {
    throw new SettingsError("usage", `--token-file: ${messageOf(error)}`, { cause: error });
  }
}

/** Ignores a missing or invalid token, which a member no longer needs. */
function readTokenClusterId(settings: Settings): string | undefined {
  try {
    return decodeToken(readToken(settings) ?? "").clusterId;
  } catch {
    return undefined;
  }
}

/** Throws if the token is for another cluster, rather than silently staying in the old one. */
export function assertSameCluster(settings: Settings, saved: Credentials): void {
  const { dataDirectory } = settings;
  const clusterId = readTokenClusterId(settings);
  if (clusterId === undefined || clusterId === saved.clusterId) return;
  throw new SettingsError(
    "usage",
    `${dataDirectory} belongs to a member of cluster ${saved.clusterId}, but the token is for cluster ${clusterId}. To leave the first and join the second, stop the daemon and run: ${rejoinCommand}`,
  );
}

/** @throws CodedError `port_taken` if another process uses the cluster port. */
async function assertPortFree({ listen: { host, port } }: Settings): Promise<void> {
  const probe = createServer();
  try {
    // For the wildcard address, checking IPv4 is enough.
    probe.listen({ host: host === wildcardHost ? "0.0.0.0" : host, port });
    await once(probe, "listening");
  } catch (error) {
    if (codeOf(error) !== "EADDRINUSE") return;
    const serviceHint = isInstalled()
      ? " If it is the installed service and you want to change its settings, pass your flags to: sudo skein install"
      : "";
    // Not a settings error, since a retry may find the port free.
    throw new CodedError(
      "port_taken",
      `Cluster port ${port}${host === wildcardHost ? "" : ` on ${host}`} is taken by another process. Stop that process, or choose another port with --listen.${serviceHint}`,
    );
  } finally {
    probe.close();
  }
}

async function create({
  settings,
  identity,
  clock,
  random,
}: EnterOptions): Promise<ClusterMembership> {
  // Fails before anything is stored. The range itself is committed with the bootstrap.
  await chooseAddressRange(settings);
  const address = await chooseAdvertiseAddress(settings, { others: [] });
  const { clusterKeyPem, caKeyPem, ...credentials } = await createClusterCredentials({
    clusterId: randomName(random, 12),
    self: identity.nodeId,
    hosts: [splitPeerAddress(address).host, ...listListeningHosts(settings)],
    nowMs: clock.now(),
    lifetimeMs: settings.certificateLifetimeMs,
  });
  const clusterKey = { clusterKeyPem, caKeyPem };
  return { kind: "created", isFounder: true, credentials, clusterKey, address };
}

/** @throws SettingsError if no token is set. */
export function requireJoinToken(settings: Settings, preface = ""): string {
  const token = readToken(settings);
  if (token === undefined || token === "") {
    throw new SettingsError(
      "usage",
      `${preface}Joining requires a token: set --token, --token-file or SKEIN_TOKEN. Create one on a member with: \`skein token create\``,
    );
  }
  return token;
}

async function join(options: EnterOptions): Promise<ClusterMembership> {
  const { settings, identity, formerIdentity, mayRemoveFormer, signal } = options;
  const request: JoinOptions = {
    identity,
    formerIdentity,
    mayRemoveFormer,
    seeds: settings.join,
    token: requireJoinToken(settings),
    name: settings.name,
    advertise: configuredAddress(settings),
    port: settings.listen.port,
    hosts: listListeningHosts(settings),
    labels: settings.labels,
    rules: maxClusterVersion,
    routes: settings.names === "off" ? [] : await readAllRoutes(),
    signal,
  };
  const { credentials, address } = await retryJoinWhileSlow(() => joinCluster(request), options);
  return { kind: "joined", isFounder: false, credentials, clusterKey: undefined, address };
}

/** Returns a lookup of member addresses: from the cluster state, or else from the join's seeds. */
export function createAddressLookup(
  credentials: Credentials,
  state: () => ClusterState,
): (node: NodeId) => string | undefined {
  const seeds = new Map(credentials.seeds.map((seed) => [nodeId(seed.nodeId), seed.address]));
  return (node) => state().nodes.get(node)?.address ?? seeds.get(node);
}
