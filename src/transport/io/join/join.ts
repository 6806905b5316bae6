// The client side of joining: verifies a seed node, presents the token and receives credentials.

import { connect } from "node:net";
import type { Connection } from "@libp2p/interface";
import { z } from "zod";
import { messageOf } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { NetworkError, type NetworkErrorCode } from "../../errors.ts";
import { PeerCodec } from "../../peer-codec.ts";
import { type ClusterToken, decodeToken } from "../../token.ts";
import { createLibp2pHost } from "../libp2p-host.ts";
import { splitPeerAddress, toMultiaddr } from "../peer-address.ts";
import { selectCertifiableHosts } from "../pki/certificate-hosts.ts";
import {
  type Credentials,
  caFingerprint,
  generateTlsKey,
  verifyMembership,
} from "../pki/credentials.ts";
import type { Identity } from "../pki/identity.ts";
import { seal } from "../pki/seal.ts";
import { sendUnaryRequest } from "../unary-request.ts";
import { joinProtocol } from "../unauthenticated-peers.ts";
import { proveFormerIdentity } from "./former-identity.ts";
import {
  admittedSchema,
  type JoinRequest,
  type JoinRoute,
  joinPurpose,
  joinRoutesMax,
  type SealedJoin,
  seedSchema,
} from "./join-messages.ts";

/** Timeout for one seed, including the Raft commit. */
const seedTimeoutMs = 20_000;
/** A closed port, another program and a proxy without its daemon all fail sooner than this. */
const stalledAfterMs = 1_500;
const packr = new PeerCodec();

export type JoinOptions = {
  readonly identity: Identity;
  /** The member that this host was, or is a copy of. */
  readonly formerIdentity?: Identity | undefined;
  /** Lets the cluster remove that member, if it is down and has this name. */
  readonly mayRemoveFormer?: boolean | undefined;
  /** `HOST:PORT` of members, tried in turn. */
  readonly seeds: readonly string[];
  readonly token: string;
  readonly name: string;
  /** The address at which peers reach this node. Defaults to the local address towards the seed. */
  readonly advertise: string | undefined;
  readonly port: number;
  /** For the certificate, besides the advertised host. */
  readonly hosts?: readonly string[];
  readonly labels: Readonly<Record<string, string>>;
  /** The highest cluster version that this node supports. */
  readonly rules: number;
  /** The host's routes, if it will route the cluster's address range. */
  readonly routes?: readonly JoinRoute[];
  readonly signal: AbortSignal;
};

const finalCodes: ReadonlySet<NetworkErrorCode> = new Set([
  "bad_token",
  "not_admitted",
  "refused",
  "removal_unconfirmed",
]);

export type JoinResult = { readonly credentials: Credentials; readonly address: string };

type SeedFailure = {
  readonly seed: string;
  /**
   * - `refused`: the connection failed at once.
   * - `stalled`: the connection or its handshake got no response in time.
   * - `interrupted`: a daemon responded, but was busy or did not finish in time.
   * - `no_quorum`: the daemon knows no leader.
   */
  readonly kind: "refused" | "stalled" | "interrupted" | "no_quorum";
  readonly message: string;
};

/** No seed has admitted this node, and none has rejected it. */
export class IncompleteJoinError extends NetworkError {
  readonly failures: readonly SeedFailure[];
  /** Each seed with its failure, as part of a sentence. */
  readonly problems: string;

  constructor(failures: readonly SeedFailure[]) {
    const problems = failures.map(({ seed, message }) => `${seed} (${message})`).join(", ");
    const lacksQuorum = failures.some(({ kind }) => kind === "no_quorum");
    super(
      lacksQuorum ? "no_quorum" : "unreachable",
      lacksQuorum
        ? `Cannot join, because the cluster has no quorum: ${problems}. Start its other voters, then try again; or see: skein recover`
        : `Cannot reach a cluster member at ${problems}. Check the address, that its daemon is running, and that the port is open.`,
    );
    this.failures = failures;
    this.problems = problems;
  }
}

/**
 * Tries each seed once to join this node to a cluster.
 * @throws IncompleteJoinError, or NetworkError `bad_token` with the seed's reason, `not_admitted`
 * if a seed does not belong to the token's cluster, or `removal_unconfirmed` if the join needs
 * `mayRemoveFormer`.
 */
export async function joinCluster(options: JoinOptions): Promise<JoinResult> {
  const token = decodeToken(options.token);
  if (token.role !== "node") {
    throw new NetworkError(
      "bad_token",
      "This token is for API clients and cannot join a node. Create a join token with: skein token create",
    );
  }
  const host = await createLibp2pHost({
    identity: options.identity,
    listen: undefined,
    isAdmitted: () => false,
  });
  const failures: SeedFailure[] = [];
  try {
    for (const seed of options.seeds) {
      const signal = timeoutSignal(seedTimeoutMs, options.signal);
      const startedAtMs = performance.now();
      let connection: Connection | undefined;
      try {
        connection = await host.dial(toMultiaddr(seed), { signal });
        return await joinThrough(connection, { ...options, signal, seed, token });
      } catch (error) {
        options.signal.throwIfAborted();
        // A rejection is final. After any other failure, try the next seed.
        if (error instanceof NetworkError && finalCodes.has(error.code)) throw error;
        const tookMs = performance.now() - startedAtMs;
        const attempt = { isConnected: connection !== undefined, tookMs };
        failures.push({ seed, kind: classifyFailure(error, attempt), message: messageOf(error) });
      }
    }
  } finally {
    await host.stop();
  }
  throw new IncompleteJoinError(failures);
}

function classifyFailure(
  error: unknown,
  { isConnected, tookMs }: { readonly isConnected: boolean; readonly tookMs: number },
): SeedFailure["kind"] {
  if (error instanceof NetworkError && error.code === "no_quorum") return "no_quorum";
  if (isConnected) return "interrupted";
  return tookMs < stalledAfterMs ? "refused" : "stalled";
}

async function joinThrough(
  connection: Connection,
  options: Omit<JoinOptions, "token"> & { readonly seed: string; readonly token: ClusterToken },
): Promise<JoinResult> {
  const { identity, token, seed, signal, name, labels, rules, hosts = [], routes = [] } = options;
  const { formerIdentity, mayRemoveFormer } = options;
  const { clusterPublicKey } = token;
  const callSeed = async (request: JoinRequest): Promise<unknown> =>
    packr.unpack(await sendUnaryRequest(connection, joinProtocol, packr.pack(request), signal));
  try {
    const { membership } = seedSchema.parse(
      await callSeed({ kind: "who_are_you", clusterPublicKey }),
    );
    if (verifyMembership(membership, clusterPublicKey) !== connection.remotePeer.toString()) {
      throw new NetworkError("not_admitted", "It presented another node's certificate.");
    }
    const address = options.advertise ?? (await localAddressTowards(seed, options.port, signal));
    const tls = generateTlsKey();
    const { tokenId, secret } = token;
    const { publicKeyPem } = tls;
    const joinRequest: SealedJoin = {
      nodeId: identity.nodeId,
      tokenId,
      secret,
      name,
      address,
      labels: { ...labels },
      publicKeyPem,
      hosts: selectCertifiableHosts([splitPeerAddress(address).host, ...hosts]),
      rules,
      routes: routes
        .toSorted((a, b) => b.size - a.size)
        .slice(0, joinRoutesMax)
        .map(({ first, size, device }) => ({ first, size, device })),
      ...(formerIdentity && { former: proveFormerIdentity(formerIdentity, identity.nodeId) }),
      ...(mayRemoveFormer && { mayRemoveFormer }),
    };
    const clusterKey = Buffer.from(clusterPublicKey, "base64url");
    const sealed = seal(clusterKey, packr.pack(joinRequest), joinPurpose(token.clusterId));
    const reply = admittedSchema.parse(await callSeed({ kind: "admit", sealed, clusterPublicKey }));
    const { members, ...admitted } = reply;
    if (caFingerprint(admitted.caPem) !== token.caFingerprint) {
      throw new NetworkError("not_admitted", "Its CA certificate does not match the token.");
    }
    if (verifyMembership(admitted.membership, clusterPublicKey) !== identity.nodeId) {
      throw new NetworkError("not_admitted", "It issued a certificate for another node.");
    }
    const own = { clusterPublicKey, tlsKeyPem: tls.privateKeyPem, seeds: members };
    return { credentials: { ...admitted, ...own }, address };
  } catch (error) {
    throw toJoinError(seed, error);
  }
}

/** Errors unrelated to this node or its token, so another seed may succeed. */
const retryableCodes: ReadonlySet<string | undefined> = new Set([
  "not_served",
  "busy",
  "overloaded",
  "stopped",
]);

function toJoinError(seed: string, error: unknown): unknown {
  if (error instanceof z.ZodError) {
    return new NetworkError(
      "not_admitted",
      `${seed} sent an invalid response to the join request. Check the address.`,
      {
        cause: error,
      },
    );
  }
  if (!(error instanceof NetworkError)) return error;
  const { code, remoteCode, message } = error;
  if (code === "not_admitted") {
    const text = `${seed} is not a member of the cluster that the token is for. ${message} Check --join and --token.`;
    return new NetworkError(code, text, { cause: error });
  }
  if (code !== "refused") return error;
  if (remoteCode === "no_quorum") return new NetworkError("no_quorum", message, { cause: error });
  if (remoteCode === "removal_unconfirmed")
    return new NetworkError(remoteCode, message, { cause: error });
  const mappedCode = retryableCodes.has(remoteCode)
    ? "unreachable"
    : remoteCode === "token_invalid"
      ? "bad_token"
      : "not_admitted";
  return new NetworkError(mappedCode, `${seed} rejected the join request: ${message}`, {
    cause: error,
  });
}

/** Returns the local address from which this host routes to the seed. */
async function localAddressTowards(
  seed: string,
  port: number,
  signal: AbortSignal,
): Promise<string> {
  const { host, port: seedPort } = splitPeerAddress(seed);
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  const socket = connect({ host, port: seedPort, signal });
  socket.on("error", reject);
  socket.on("connect", () => resolve(socket.localAddress ?? ""));
  const local = await promise.finally(() => socket.destroy());
  const plain = local.replace(/^::ffff:/, "");
  return plain.includes(":") ? `[${plain}]:${port}` : `${plain}:${port}`;
}
