// The server side of joining: admits nodes and renews their certificates.

import type { Connection, Stream } from "@libp2p/interface";
import { z } from "zod";
import {
  type Abortable,
  CodedError,
  codeOf,
  messageOf,
  type NodeId,
  nodeId,
} from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { NetworkError } from "../../errors.ts";
import type { NodeSigner } from "../../node-signer.ts";
import { PeerCodec } from "../../peer-codec.ts";
import type { Libp2pNetwork } from "../libp2p-network.ts";
import { hostsSchema } from "../pki/certificate-hosts.ts";
import { type ClusterKey, clusterKeySeed } from "../pki/cluster-key.ts";
import {
  type Credentials,
  checkTlsKey,
  type IssuedCertificates,
  issuedSchema,
  issueNodeCertificates,
  type Root,
  rootSchema,
} from "../pki/credentials.ts";
import type { Identity } from "../pki/identity.ts";
import { createNodeSigner } from "../pki/node-signer.ts";
import { unseal } from "../pki/seal.ts";
import { listRoots } from "../pki/trust-roots.ts";
import { serveUnaryRequest } from "../unary-request.ts";
import { joinProtocol, unauthenticatedLimits } from "../unauthenticated-peers.ts";
import { type CopyLocation, decodeLocation, verifyDuplicateClaim } from "./duplicate-node.ts";
import { verifyFormerIdentity } from "./former-identity.ts";
import { JoinLimiter } from "./join-limiter.ts";
import {
  joinPurpose,
  joinRequestSchema,
  type NodeAdmission,
  rootSelector,
  sealedJoinSchema,
  tooOldError,
} from "./join-messages.ts";

/** Forwards a join request from a non-voter to a voter. */
const admitProtocol = "/skein/admit/1";
const renewProtocol = "/skein/renew/1";

/** Timeout for one voter, including the Raft commit. */
const voterTimeoutMs = 10_000;

/**
 * A join takes two requests: identify the seed, then ask for admission. Together with the
 * connection rate limit, this keeps one host from exhausting the {@link JoinLimiter}.
 */
const maxRequestsPerConnection = 2;

const packr = new PeerCodec();

const forwardedJoinSchema = z.object({
  nodeId: z.string().max(128),
  sealed: z.instanceof(Uint8Array),
  ...rootSelector,
});
const renewSchema = z.object({
  publicKeyPem: z.string().max(1_024),
  hosts: hostsSchema.optional(),
  ...rootSelector,
});

type ForwardedJoin = z.infer<typeof forwardedJoinSchema>;
type CertificateRequest = z.infer<typeof renewSchema>;
type RootSelector = Pick<CertificateRequest, "clusterPublicKey">;
type Member = { readonly nodeId: NodeId; readonly address: string };

/** A stored root includes this node's TLS key, which must not be sent. Parsing strips it. */
function withoutCertificates(root: Root): Root {
  return rootSchema.parse(root);
}

export type JoinServiceOptions = {
  readonly network: Libp2pNetwork;
  readonly identity: Identity;
  readonly credentials: () => Credentials;
  /** Returns the private keys of a root if this node holds them, as voters do. */
  readonly findKey: (clusterPublicKey: string) => ClusterKey | undefined;
  /** Returns the voters known to this node. */
  readonly voters: () => readonly NodeId[];
  readonly isMember: (node: NodeId) => boolean;
  readonly hasLeader: () => boolean;
  /**
   * Commits the admission and returns the members. Rejects with a CodedError such as
   * `token_invalid`.
   */
  readonly admit: (admission: NodeAdmission, options: Abortable) => Promise<readonly Member[]>;
  /** Called when a daemon with a copy of this node's key reports where it was started. */
  readonly onDuplicate?: (where: CopyLocation) => void;
  readonly now: () => number;
  readonly lifetimeMs: number;
};

/**
 * Any member accepts join requests, but only one that holds the cluster key can decrypt them and
 * issue certificates.
 */
export class JoinService {
  readonly #options: JoinServiceOptions;
  readonly #limiter: JoinLimiter;
  readonly #signer: NodeSigner;

  constructor(options: JoinServiceOptions) {
    this.#options = options;
    this.#signer = createNodeSigner(options.identity);
    this.#limiter = new JoinLimiter(options.now);
    const { network, isMember } = options;
    network.handle(admitProtocol, async (_, body, { signal }) => {
      using _permit = this.#limiter.acquire();
      return packr.pack(await this.#admit(forwardedJoinSchema.parse(packr.unpack(body)), signal));
    });
    network.handle(renewProtocol, async (from, body) => {
      if (!isMember(from))
        throw new CodedError(
          "not_admitted",
          "Only members can renew certificates. Join the cluster again with a new token.",
        );
      return packr.pack(await this.#issue(from, renewSchema.parse(packr.unpack(body))));
    });
    this.#serveJoinProtocol();
  }

  /** Obtains new certificates for this node. @throws NetworkError, CodedError `no_quorum` */
  async renew(request: CertificateRequest, { signal }: Abortable): Promise<IssuedCertificates> {
    if (this.#findSigner(request) !== undefined)
      return await this.#issue(this.#options.identity.nodeId, request);
    const body = packr.pack(request);
    return await this.#requestFromVoters(renewProtocol, body, { signal, schema: issuedSchema });
  }

  #serveJoinProtocol(): void {
    const { network } = this.#options;
    const requests = new WeakMap<Connection, number>();
    const handler = (stream: Stream, connection: Connection): Promise<void> => {
      const count = (requests.get(connection) ?? 0) + 1;
      requests.set(connection, count);
      if (count === 1) network.trackJoin(connection);
      if (count > maxRequestsPerConnection) {
        connection.abort(
          new NetworkError(
            "not_admitted",
            "Too many join requests on one connection. Reconnect and try again.",
          ),
        );
        return Promise.resolve();
      }
      const joiner = nodeId(connection.remotePeer.toString());
      return serveUnaryRequest(
        stream,
        (body, signal) => this.#handleJoinRequest(joiner, body, signal),
        unauthenticatedLimits,
      );
    };
    network.host.handle(joinProtocol, handler, { maxInboundStreams: 4 }).catch(() => undefined);
  }

  async #handleJoinRequest(
    joiner: NodeId,
    body: Uint8Array,
    signal: AbortSignal,
  ): Promise<Uint8Array> {
    const { network, credentials, hasLeader } = this.#options;
    const request = joinRequestSchema.parse(packr.unpack(body));
    if (request.kind === "who_are_you") {
      const { membership } = this.#findRoot(request)?.certificates ?? credentials();
      return packr.pack({ membership });
    }
    if (request.kind === "twin") {
      if (verifyDuplicateClaim(this.#signer, network.self, { sender: joiner, ...request })) {
        this.#options.onDuplicate?.(decodeLocation(request.where));
      }
      return packr.pack({});
    }
    const { sealed, clusterPublicKey } = request;
    if (clusterPublicKey === undefined) throw tooOldError();
    // Limit only admissions, so that identity queries cannot lock out nodes with a token.
    using _permit = this.#limiter.acquire();
    const join = { nodeId: joiner, sealed, clusterPublicKey };
    try {
      const admitted =
        this.#findSigner(join) === undefined
          ? await this.#forward(join, signal)
          : await this.#admit(join, signal);
      network.certify(joiner);
      return packr.pack(admitted);
    } catch (error) {
      // A commit that times out under a live leader means overload, and the joiner should wait.
      if (codeOf(error) !== "no_quorum" || !hasLeader()) throw error;
      throw new CodedError("busy", `The join was not committed in time: ${messageOf(error)}`);
    }
  }

  async #forward(join: ForwardedJoin, signal: AbortSignal): Promise<unknown> {
    const body = packr.pack(join);
    return await this.#requestFromVoters(admitProtocol, body, { signal, schema: z.unknown() });
  }

  /** Decrypts and admits a request. Requires the cluster key. */
  async #admit(join: ForwardedJoin, signal: AbortSignal): Promise<unknown> {
    const { admit, credentials } = this.#options;
    const signer = this.#findSigner(join);
    if (signer === undefined) throw noKeyError();
    const joiner = nodeId(join.nodeId);
    const { clusterId, keyringVersion } = credentials();
    const { root, key } = signer;
    const { clusterPublicKey } = root;
    const otherRoots = listRoots(credentials())
      .filter(({ generation }) => generation !== root.generation)
      .map(withoutCertificates);
    const opened = unseal(clusterKeySeed(key), join.sealed, joinPurpose(clusterId));
    const { publicKeyPem, hosts, former, ...admission } = sealedJoinSchema.parse(
      packr.unpack(opened),
    );
    // Prevents a forwarding member from substituting another node for the request's author.
    if (admission.nodeId !== joiner) {
      throw new CodedError(
        "not_admitted",
        "The join request belongs to another node. Send it from the joining node.",
      );
    }
    // Sign before committing, since signing may fail or be slow. The commit spends a use of the
    // token.
    const issued = await this.#issue(joiner, { publicKeyPem, hosts, clusterPublicKey });
    const formerId = former && verifyFormerIdentity(this.#signer, former, joiner);
    const members = await admit(
      { ...admission, nodeId: joiner, ...(formerId && { formerId }) },
      { signal },
    );
    return { ...issued, ...root, clusterId, otherRoots, keyringVersion, members };
  }

  #findRoot({ clusterPublicKey }: { readonly clusterPublicKey?: string | undefined }) {
    const roots = listRoots(this.#options.credentials());
    return roots.find((root) => root.clusterPublicKey === clusterPublicKey);
  }

  /** Returns a trusted root, if this node holds its private keys. */
  #findSigner(selector: RootSelector) {
    const root = this.#findRoot(selector);
    const key = root && this.#options.findKey(root.clusterPublicKey);
    return root && key && { root: withoutCertificates(root), key };
  }

  async #issue(node: NodeId, request: CertificateRequest): Promise<IssuedCertificates> {
    const { credentials, now, lifetimeMs } = this.#options;
    const { publicKeyPem, hosts } = request;
    const signer = this.#findSigner(request);
    if (signer === undefined) throw noKeyError();
    checkTlsKey(publicKeyPem);
    const trust = { clusterId: credentials().clusterId, ...signer.root, ...signer.key };
    return await issueNodeCertificates(trust, {
      nodeId: node,
      publicKeyPem,
      hosts,
      nowMs: now(),
      lifetimeMs,
    });
  }

  /** Tries the voters in turn. The first success or definitive rejection is final. */
  async #requestFromVoters<T>(
    protocol: string,
    body: Uint8Array,
    { signal, schema }: Abortable & { readonly schema: z.ZodType<T> },
  ): Promise<T> {
    const { network, voters, identity } = this.#options;
    const problems: string[] = [];
    for (const voter of voters()) {
      if (voter === identity.nodeId) continue;
      const bounded = timeoutSignal(voterTimeoutMs, signal);
      try {
        const reply = await network.request(voter, protocol, body, { signal: bounded });
        return schema.parse(packr.unpack(reply));
      } catch (error) {
        signal.throwIfAborted();
        const code = error instanceof NetworkError ? error.remoteCode : codeOf(error);
        if (code !== undefined && !retryableCodes.has(code))
          throw new CodedError(code, messageOf(error));
        problems.push(messageOf(error));
      }
    }
    const reasons = problems.length === 0 ? "" : ` ${problems.join(" ")}`;
    throw new CodedError(
      "no_quorum",
      `No voter that holds the cluster key is reachable. Check that the voters are up.${reasons}`,
    );
  }
}

/** Errors that are specific to one voter, so another may succeed. */
const retryableCodes: ReadonlySet<string> = new Set([
  "no_cluster_key",
  "not_served",
  "busy",
  "failed",
]);

function noKeyError(): CodedError<string> {
  return new CodedError(
    "no_cluster_key",
    "This node does not hold the cluster key. Try another voter.",
  );
}
