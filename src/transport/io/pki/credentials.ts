// Issues, stores and verifies a node's membership and TLS certificates.

import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  X509Certificate as NodeX509,
  sign,
  verify,
} from "node:crypto";
import { join } from "node:path";
import { Packr } from "msgpackr";
import { z } from "zod";
import { type NodeId, nodeId } from "../../../lib/index.ts";
import { writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import { anyNodeName, serverNameOfCa } from "../../../lib/server-names.ts";
import { NetworkError } from "../../errors.ts";
import { readJsonStateFile } from "../state-file.ts";
import { selectCertifiableHosts } from "./certificate-hosts.ts";
import type { ClusterKey } from "./cluster-key.ts";

const packr = new Packr({ useRecords: false });

const dayMs = 86_400_000;
/** Default lifetime of a node's certificates. */
export const certificateLifetimeMs = 90 * dayMs;
/** Lifetime of older membership certificates, which have no expiry field. */
const legacyLifetimeMs = 365 * dayMs;
/** Grace period after expiry, to allow for clock skew. */
const clockSkewMs = 3_600_000;

/** The number of rotations that a node can miss, and still admit members that it does not know. */
export const maxEndorsements = 8;

/** The public half of one generation of the cluster key and the CA. */
export const rootSchema = z.object({
  generation: z.int().min(0),
  /** Ed25519, raw, base64url. */
  clusterPublicKey: z.string(),
  caPem: z.string(),
  /** `SIGNER.SUCCESSOR.SIGNATURE` for each rotation that led to this key, oldest first. */
  endorsements: z.array(z.string().max(256)).max(maxEndorsements).optional(),
});

/** What a root issues to a node. */
export const issuedSchema = z.object({
  /** Signed by the cluster key, base64url; see {@link readMembership}. */
  membership: z.string(),
  tlsCertificatePem: z.string(),
  /** The CA's certificate for strict clients. */
  clientCaPem: z.string(),
});

const certificatesSchema = issuedSchema.extend({
  /** Absent in credentials that 0.3 stored. */
  clientCaPem: z.string().optional(),
  tlsKeyPem: z.string(),
});
const storedRootSchema = rootSchema.extend({ certificates: certificatesSchema.optional() });

export type Root = Readonly<z.infer<typeof rootSchema>>;
export type IssuedCertificates = Readonly<z.infer<typeof issuedSchema>>;
export type NodeCertificates = Readonly<z.infer<typeof certificatesSchema>>;
export type StoredRoot = Readonly<z.infer<typeof storedRootSchema>>;

/**
 * A node's membership credentials, stored in one file with mode 0600. The top level has the
 * certificates that it presents to its peers, and their root.
 */
const credentialsSchema = z.object({
  clusterId: z.string(),
  ...rootSchema.partial({ generation: true }).shape,
  ...certificatesSchema.shape,
  /** Also trusted, during a key rotation. */
  otherRoots: z.array(storedRootSchema).optional(),
  /** The version of the replicated keyring that the roots come from. */
  keyringVersion: z.int().optional(),
  /** Member addresses at join time, dialled until the Raft log provides current ones. */
  seeds: z.array(z.object({ nodeId: z.string(), address: z.string() })),
});

export type Credentials = Readonly<z.infer<typeof credentialsSchema>>;

export const credentialsFileName = "credentials.json";

/** Loads the credentials of a data directory. Returns undefined if it has not joined a cluster. */
export function loadCredentials(directory: string): Credentials | undefined {
  return readJsonStateFile(join(directory, credentialsFileName), credentialsSchema);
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
  readonly hosts?: readonly string[];
  readonly nowMs: number;
  readonly lifetimeMs?: number;
}): Promise<Credentials & ClusterKey> {
  const { clusterId, self, hosts, nowMs, lifetimeMs = certificateLifetimeMs } = options;
  const trust = { clusterId, ...(await generateRoot(`CN=skein cluster ${clusterId}`)) };
  const tls = generateTlsKey();
  const { publicKeyPem } = tls;
  const issued = await issueNodeCertificates(trust, {
    nodeId: self,
    publicKeyPem,
    hosts,
    nowMs,
    lifetimeMs,
  });
  return { ...trust, ...issued, tlsKeyPem: tls.privateKeyPem, seeds: [] };
}

/** Generates a cluster key, and a CA with this distinguished name. */
export async function generateRoot(
  name: string,
): Promise<Pick<Root, "clusterPublicKey" | "caPem"> & ClusterKey> {
  const { publicKey, privateKey } = generateKeyPairSync("ed25519");
  const { runX509Job } = await loadX509();
  return {
    clusterPublicKey: publicKey.export({ format: "jwk" }).x ?? "",
    clusterKeyPem: privateKey.export({ format: "pem", type: "pkcs8" }).toString(),
    ...(await runX509Job("createAuthority", name)),
  };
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
    readonly hosts?: readonly string[] | undefined;
    readonly nowMs: number;
    readonly lifetimeMs?: number;
  },
): Promise<IssuedCertificates> {
  const expiresAtMs = subject.nowMs + (subject.lifetimeMs ?? certificateLifetimeMs);
  const body = packr.pack({
    nodeId: subject.nodeId,
    clusterId: trust.clusterId,
    issuedAtMs: subject.nowMs,
    expiresAtMs,
  });
  const signature = sign(null, body, createPrivateKey(trust.clusterKeyPem));
  const { runX509Job } = await loadX509();
  const authority = { caPem: trust.caPem, caKeyPem: trust.caKeyPem };
  const serverNames = [anyNodeName, serverNameOfCa(caFingerprint(trust.caPem))];
  const tlsCertificatePem = await runX509Job("createNodeCertificate", {
    ...authority,
    publicKeyPem: subject.publicKeyPem,
    nodeId: subject.nodeId,
    hosts: [...serverNames, ...selectCertifiableHosts(subject.hosts ?? [])],
    untilMs: expiresAtMs,
  });
  return {
    membership: Buffer.from(packr.pack({ body, signature })).toString("base64url"),
    tlsCertificatePem,
    clientCaPem: await runX509Job("withKeyIdentifier", authority),
  };
}

type Signed = Omit<IssuedCertificates, "clientCaPem"> & Pick<Root, "clusterPublicKey">;
export type Validity = { readonly fromMs: number; readonly untilMs: number };

/** Cached because every API response needs it, and verifying the signature would dominate. */
const validityCache = new WeakMap<Signed, Validity>();

/** Returns when a node's certificates were issued and when the first of them expires. */
export function readCredentialValidity(credentials: Signed): Validity {
  const known = validityCache.get(credentials);
  if (known !== undefined) return known;
  const { membership, clusterPublicKey, tlsCertificatePem } = credentials;
  const { issuedAtMs, expiresAtMs } = readMembership(membership, clusterPublicKey);
  const tlsUntilMs = Date.parse(new NodeX509(tlsCertificatePem).validTo);
  const validity = { fromMs: issuedAtMs, untilMs: Math.min(expiresAtMs, tlsUntilMs) };
  validityCache.set(credentials, validity);
  return validity;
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
      "The node's TLS key is not a valid P-256 public key. Rejoin the node with `skein node rejoin`.",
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

export function importClusterPublicKey(x: string): KeyObject {
  return createPublicKey({ key: { kty: "OKP", crv: "Ed25519", x }, format: "jwk" });
}

/**
 * Decodes a membership certificate that one of the keys has signed, ignoring expiry.
 * @throws NetworkError `not_admitted`
 */
export function readMembership(text: string, ...clusterPublicKeys: readonly string[]): Membership {
  try {
    const { body, signature } = packr.unpack(Buffer.from(text, "base64url")) as {
      body: Uint8Array;
      signature: Uint8Array;
    };
    const hasSigned = (key: string) => verify(null, body, importClusterPublicKey(key), signature);
    if (!clusterPublicKeys.some(hasSigned)) throw new Error("the signature is invalid");
    const { nodeId: node, issuedAtMs, expiresAtMs } = membershipSchema.parse(packr.unpack(body));
    return { nodeId: node, issuedAtMs, expiresAtMs: expiresAtMs ?? issuedAtMs + legacyLifetimeMs };
  } catch (error) {
    throw new NetworkError(
      "not_admitted",
      "The membership certificate was not issued by this cluster, or the cluster key has been rotated.",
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
