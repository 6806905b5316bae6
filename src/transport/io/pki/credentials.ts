// Issues, stores and verifies a node's membership and TLS certificates.

import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  X509Certificate as NodeX509,
  sign,
  verify,
} from "node:crypto";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { Packr } from "msgpackr";
import { z } from "zod";
import { type NodeId, nodeId } from "../../../lib/index.ts";
import { writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import { NetworkError } from "../../errors.ts";
import { readStateFile } from "../state-file.ts";
import type { ClusterKey } from "./cluster-key.ts";

const packr = new Packr({ useRecords: false });

const dayMs = 86_400_000;
/** Default lifetime of a node's certificates. */
export const certificateLifetimeMs = 90 * dayMs;
/** Lifetime of older membership certificates, which have no expiry field. */
const legacyLifetimeMs = 365 * dayMs;
/** Grace period after expiry, to allow for clock skew. */
const clockSkewMs = 3_600_000;

/** A name in every node's certificate, for clients that require a host name. It never resolves. */
export const anyNodeName = "node.skein.invalid";

/** A node's membership credentials, stored in one file with mode 0600. */
const credentialsSchema = z.object({
  clusterId: z.string(),
  /** Ed25519, raw, base64url. */
  clusterPublicKey: z.string(),
  caPem: z.string(),
  /** Signed by the cluster key, base64url; see {@link readMembership}. */
  membership: z.string(),
  tlsKeyPem: z.string(),
  tlsCertificatePem: z.string(),
  /** Member addresses at join time, dialled until the Raft log provides current ones. */
  seeds: z.array(z.object({ nodeId: z.string(), address: z.string() })),
});

export type Credentials = Readonly<z.infer<typeof credentialsSchema>>;

export const credentialsFileName = "credentials.json";

/** Loads the credentials of a data directory. Returns undefined if it has not joined a cluster. */
export function loadCredentials(directory: string): Credentials | undefined {
  const file = join(directory, credentialsFileName);
  if (!existsSync(file)) return undefined;
  return readStateFile(file, (content) =>
    credentialsSchema.parse(JSON.parse(content.toString("utf8"))),
  );
}

/** Writes the credentials atomically. */
export function saveCredentials(directory: string, credentials: Credentials): void {
  writeFileAtomicSync(
    join(directory, credentialsFileName),
    // Parsing strips the cluster key, which has its own file.
    JSON.stringify(credentialsSchema.parse(credentials), undefined, 2),
  );
}

/** Creates a new cluster's keys and the credentials of its first node. */
export async function createClusterCredentials(options: {
  readonly clusterId: string;
  readonly self: NodeId;
  readonly nowMs: number;
  readonly lifetimeMs?: number;
}): Promise<Credentials & ClusterKey> {
  const { clusterId, self, nowMs, lifetimeMs = certificateLifetimeMs } = options;
  const cluster = generateKeyPairSync("ed25519");
  const { runX509Job } = await loadX509();
  const { caPem, caKeyPem } = await runX509Job("createAuthority", `CN=skein cluster ${clusterId}`);
  const trust = {
    clusterId,
    clusterPublicKey: cluster.publicKey.export({ format: "jwk" }).x ?? "",
    clusterKeyPem: cluster.privateKey.export({ format: "pem", type: "pkcs8" }).toString(),
    caPem,
    caKeyPem,
  };
  const tls = generateTlsKey();
  const { publicKeyPem } = tls;
  const issued = await issueNodeCertificates(trust, {
    nodeId: self,
    publicKeyPem,
    nowMs,
    lifetimeMs,
  });
  return { ...trust, ...issued, tlsKeyPem: tls.privateKeyPem, seeds: [] };
}

/** A dynamic import makes it a separate file in the bundle, which can be forked as a program. */
async function loadX509() {
  return await import("./x509-process.ts");
}

type Trust = Pick<Credentials, "clusterId" | "clusterPublicKey" | "caPem"> & ClusterKey;

/** Issues a membership certificate for a node, and an X.509 certificate for its TLS key. */
export async function issueNodeCertificates(
  trust: Trust,
  subject: {
    readonly nodeId: NodeId;
    readonly publicKeyPem: string;
    readonly nowMs: number;
    readonly lifetimeMs?: number;
  },
): Promise<{ readonly membership: string; readonly tlsCertificatePem: string }> {
  const expiresAtMs = subject.nowMs + (subject.lifetimeMs ?? certificateLifetimeMs);
  const body = packr.pack({
    nodeId: subject.nodeId,
    clusterId: trust.clusterId,
    issuedAtMs: subject.nowMs,
    expiresAtMs,
  });
  const signature = sign(null, body, createPrivateKey(trust.clusterKeyPem));
  const { runX509Job } = await loadX509();
  const tlsCertificatePem = await runX509Job("createNodeCertificate", {
    caPem: trust.caPem,
    caKeyPem: trust.caKeyPem,
    publicKeyPem: subject.publicKeyPem,
    nodeId: subject.nodeId,
    hostName: anyNodeName,
    untilMs: expiresAtMs,
  });
  return {
    membership: Buffer.from(packr.pack({ body, signature })).toString("base64url"),
    tlsCertificatePem,
  };
}

type Validity = { readonly fromMs: number; readonly untilMs: number };

/** Cached because every API response needs it, and verifying the signature would dominate. */
const validityCache = new WeakMap<Credentials, Validity>();

/** Returns when a node's certificates were issued and when the first of them expires. */
export function readCredentialValidity(credentials: Credentials): Validity {
  const known = validityCache.get(credentials);
  if (known !== undefined) return known;
  const { membership, clusterPublicKey, tlsCertificatePem } = credentials;
  const { issuedAtMs, expiresAtMs } = readMembership(membership, clusterPublicKey);
  const tlsUntilMs = Date.parse(new NodeX509(tlsCertificatePem).validTo);
  const validity = { fromMs: issuedAtMs, untilMs: Math.min(expiresAtMs, tlsUntilMs) };
  validityCache.set(credentials, validity);
  return validity;
}

/** Whether the TLS certificate includes {@link anyNodeName}. Those of earlier versions do not. */
export function hasAnyNodeName({ tlsCertificatePem }: Credentials): boolean {
  return new NodeX509(tlsCertificatePem).checkHost(anyNodeName) !== undefined;
}

/** Generates a TLS key pair. Only the public key leaves the node. */
export function generateTlsKey(): {
  readonly privateKeyPem: string;
  readonly publicKeyPem: string;
} {
  const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
  return {
    privateKeyPem: privateKey.export({ format: "pem", type: "pkcs8" }).toString(),
    publicKeyPem: publicKey.export({ format: "pem", type: "spki" }).toString(),
  };
}

/** @throws NetworkError `not_admitted` for a key that the CA would not sign. */
export function checkTlsKey(publicKeyPem: string): void {
  try {
    const { asymmetricKeyDetails } = createPublicKey(publicKeyPem);
    if (asymmetricKeyDetails?.namedCurve !== "prime256v1") throw new Error("it is not on P-256");
  } catch (error) {
    throw new NetworkError(
      "not_admitted",
      "The node's TLS key is not a valid P-256 public key. Join again with an empty data directory.",
      {
        cause: error,
      },
    );
  }
}

const membershipSchema = z.object({
  nodeId: z.string().max(128).transform(nodeId),
  clusterId: z.string().max(64),
  issuedAtMs: z.number(),
  expiresAtMs: z.number().optional(),
});

export type Membership = {
  readonly nodeId: NodeId;
  readonly issuedAtMs: number;
  readonly expiresAtMs: number;
};

/**
 * Verifies and decodes a membership certificate, ignoring expiry.
 * @throws NetworkError `not_admitted`
 */
export function readMembership(text: string, clusterPublicKey: string): Membership {
  try {
    const { body, signature } = packr.unpack(Buffer.from(text, "base64url")) as {
      body: Uint8Array;
      signature: Uint8Array;
    };
    const key = createPublicKey({
      key: { kty: "OKP", crv: "Ed25519", x: clusterPublicKey },
      format: "jwk",
    });
    if (!verify(null, body, key, signature)) throw new Error("the signature is invalid");
    const { nodeId: node, issuedAtMs, expiresAtMs } = membershipSchema.parse(packr.unpack(body));
    return { nodeId: node, issuedAtMs, expiresAtMs: expiresAtMs ?? issuedAtMs + legacyLifetimeMs };
  } catch (error) {
    throw new NetworkError(
      "not_admitted",
      "The membership certificate was not issued by this cluster.",
      {
        cause: error,
      },
    );
  }
}

/**
 * Returns the node that a membership certificate names, ignoring expiry.
 * @throws NetworkError `not_admitted`
 */
export function verifyMembership(text: string, clusterPublicKey: string): NodeId {
  return readMembership(text, clusterPublicKey).nodeId;
}

/** Whether the certificate has expired, allowing for clock skew. */
export function isMembershipExpired({ expiresAtMs }: Membership, nowMs: number): boolean {
  return expiresAtMs + clockSkewMs < nowMs;
}

/** Returns the hex SHA-256 of the CA certificate's DER form, which tokens pin. */
export function caFingerprint(caPem: string): string {
  return createHash("sha256").update(new NodeX509(caPem).raw).digest("hex");
}
