import { mkdir } from "node:fs/promises";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import {
  createClusterCredentials,
  generateTlsKey,
  issueNodeCertificates,
  saveCredentials,
} from "../../src/transport/io/pki/credentials.ts";
import { loadOrCreateIdentity } from "../../src/transport/io/pki/identity.ts";
import { bundle } from "../bundle.ts";
import { UnableToRun } from "./errors.ts";
import { freePorts, startProcess } from "./processes.ts";
import {
  type LogCluster,
  LogMember,
  memberCount,
  untilDone,
  untilServing,
} from "./raft-members.ts";
import type { RaftNodeConfig, RaftNodeStatus } from "./raft-node.ts";

const nodeScript = fileURLToPath(new URL("./raft-node.ts", import.meta.url));

/** Starts three Skein Raft members with the daemon's timing, disk and snapshot defaults. */
export async function startSkeinCluster({
  directory,
  signal,
}: {
  readonly directory: string;
  readonly signal: AbortSignal;
}): Promise<LogCluster> {
  const ports = await freePorts(2 * memberCount);
  const directories = Array.from({ length: memberCount }, (_, index) =>
    join(directory, `ours-${index}`),
  );
  const nodes = await makeMembers(directories, ports.slice(0, memberCount));
  const httpPorts = ports.slice(memberCount);
  // Bundle the code, as in the published package.
  const programs = join(directory, "programs");
  await bundle({ programs: { node: nodeScript }, directory: programs });
  await using starting = new AsyncDisposableStack();
  const members: LogMember[] = [];
  // Start member 0 last: it adds the others, which must be up to commit that.
  for (const [index, dataDirectory] of [...directories.entries()].reverse()) {
    const httpPort = httpPorts[index] ?? 0;
    const config: RaftNodeConfig = {
      directory: dataDirectory,
      index,
      members: nodes,
      httpPort,
    };
    const command = [process.execPath, join(programs, "node.mjs"), JSON.stringify(config)];
    const logPath = `${dataDirectory}.log`;
    const environment = {
      // The daemon uses the compile cache too.
      NODE_COMPILE_CACHE: join(directory, "compiled"),
    };
    const launch = () => startProcess({ command, logPath, environment, hasChannel: true, signal });
    const member = starting.use(new LogMember(`http://127.0.0.1:${httpPort}`, launch));
    await member.start();
    const what = "A Skein member did not start";
    await untilDone((options) => fetchStatus(member, options.signal), { what, signal });
    members.push(member);
  }
  const cluster: LogCluster = {
    name: "ours",
    members,
    leader: () => findLeader(members, signal),
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
  const running = new AsyncDisposableStack();
  await untilDone(() => assertComplete(members, signal), { what: "The Skein members", signal });
  await untilServing(cluster, signal);
  running.use(starting.move());
  return cluster;
}

/** Creates the identities and certificates that a join would leave in the data directories. */
export async function makeMembers(
  directories: readonly string[],
  ports: readonly number[],
): Promise<RaftNodeConfig["members"]> {
  const identities = [];
  for (const directory of directories) {
    await mkdir(directory);
    identities.push(await loadOrCreateIdentity(directory));
  }
  const [first] = identities;
  if (first === undefined) throw new UnableToRun("A cluster needs a member.");
  const nowMs = Date.now();
  const cluster = await createClusterCredentials({ clusterId: "bench", self: first.nodeId, nowMs });
  for (const [index, directory] of directories.entries()) {
    const { nodeId } = identities[index] ?? first;
    const { publicKeyPem, privateKeyPem } = generateTlsKey();
    const issued = await issueNodeCertificates(cluster, { nodeId, publicKeyPem, nowMs });
    saveCredentials(directory, { ...cluster, ...issued, tlsKeyPem: privateKeyPem });
  }
  return identities.map(({ nodeId }, index) => ({ nodeId, port: ports[index] ?? 0 }));
}

async function assertComplete(members: readonly LogMember[], signal: AbortSignal): Promise<void> {
  for (const member of members) {
    const { voters } = await fetchStatus(member, signal);
    if (voters !== memberCount) throw new Error(`${member.url} knows ${voters} voters`);
  }
}

async function findLeader(members: readonly LogMember[], signal: AbortSignal) {
  for (const member of members) {
    const { leader, self, revision } = await fetchStatus(member, signal);
    if (leader === self) return { member, revision };
  }
  throw new Error("The Skein members have no leader.");
}

async function fetchStatus({ url }: LogMember, signal: AbortSignal): Promise<RaftNodeStatus> {
  return (await (await fetch(url, { signal })).json()) as RaftNodeStatus;
}
