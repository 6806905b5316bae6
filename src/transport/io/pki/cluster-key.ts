import { createPrivateKey, createPublicKey, X509Certificate } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Packr } from "msgpackr";
import { z } from "zod";
import { removeFileSync, writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import { NetworkError } from "../../errors.ts";
import { readJsonStateFile } from "../state-file.ts";

const packr = new Packr({ useRecords: false });

/**
 * The private keys that admit nodes: one signs membership certificates, the other is the CA's. Only
 * voters hold them, in a separate file with mode 0600.
 */
const clusterKeySchema = z.object({
  clusterKeyPem: z.string().max(1_024),
  caKeyPem: z.string().max(1_024),
});

export type ClusterKey = Readonly<z.infer<typeof clusterKeySchema>>;

/** One generation of the keys. A voter has several during a rotation. */
export type HeldKey = ClusterKey & {
  readonly generation: number;
  readonly clusterPublicKey: string;
};

/** One key is at the top level, where releases without rotation expect it. */
const keyFileSchema = clusterKeySchema.extend({
  generation: z.int().optional(),
  others: z.array(clusterKeySchema.extend({ generation: z.int() })).optional(),
});

export type KeyFile = Readonly<z.infer<typeof keyFileSchema>>;

export const clusterKeyFileName = "cluster-key.json";
const remedy =
  "If the cluster has other voters, delete the file and restart the node, which fetches the key from them. Otherwise restore the file.";
/** Earlier versions stored the key in this file, on every member. */
const legacyFileName = "credentials.json";

/** Loads the key from a data directory, if it has one. */
export function loadClusterKey(directory: string): KeyFile | undefined {
  const stored = readJsonStateFile(join(directory, clusterKeyFileName), keyFileSchema, remedy);
  if (stored !== undefined) return stored;
  const legacyFile = join(directory, legacyFileName);
  if (!existsSync(legacyFile)) return undefined;
  const parsed = clusterKeySchema.safeParse(JSON.parse(readFileSync(legacyFile, "utf8")));
  return parsed.success ? parsed.data : undefined;
}

export function saveClusterKey(directory: string, key: KeyFile): void {
  writeFileAtomicSync(join(directory, clusterKeyFileName), JSON.stringify(key, undefined, 2));
}

export function dropClusterKey(directory: string): void {
  removeFileSync(join(directory, clusterKeyFileName));
}

export function listHeldKeys(file: KeyFile | undefined): readonly HeldKey[] {
  if (file === undefined) return [];
  return [file, ...(file.others ?? [])].map(({ clusterKeyPem, caKeyPem, generation = 0 }) => ({
    clusterKeyPem,
    caKeyPem,
    generation,
    clusterPublicKey: derivePublicKey(clusterKeyPem),
  }));
}

/** Replaces all keys on disk in one atomic step. */
export function saveHeldKeys(directory: string, [first, ...others]: readonly HeldKey[]): void {
  if (first === undefined) dropClusterKey(directory);
  else if (first.generation === 0 && others.length === 0)
    saveClusterKey(directory, clusterKeySchema.parse(first));
  else saveClusterKey(directory, keyFileSchema.parse({ ...first, others }));
}

function derivePublicKey(privateKeyPem: string): string {
  return createPublicKey(createPrivateKey(privateKeyPem)).export({ format: "jwk" }).x ?? "";
}

export function encodeClusterKey({ clusterKeyPem, caKeyPem }: ClusterKey): Uint8Array {
  return packr.pack({ clusterKeyPem, caKeyPem });
}

/** @throws NetworkError `refused` if the bytes are not this cluster's key. */
export function decodeClusterKey(
  bytes: Uint8Array,
  { clusterPublicKey, caPem }: { readonly clusterPublicKey: string; readonly caPem: string },
): ClusterKey {
  try {
    const key = clusterKeySchema.parse(packr.unpack(bytes));
    const publicKey = derivePublicKey(key.clusterKeyPem);
    if (publicKey !== clusterPublicKey) throw new Error("it signs for another cluster");
    if (!new X509Certificate(caPem).checkPrivateKey(createPrivateKey(key.caKeyPem))) {
      throw new Error("its CA key does not match");
    }
    return key;
  } catch (error) {
    throw new NetworkError(
      "refused",
      "The received cluster key is invalid. This node requests it again automatically.",
      {
        cause: error,
        remoteCode: "no_cluster_key",
      },
    );
  }
}

/** Returns the cluster key's 32-byte seed, for unsealing. */
export function clusterKeySeed({ clusterKeyPem }: ClusterKey): Uint8Array {
  const { d } = createPrivateKey(clusterKeyPem).export({ format: "jwk" });
  return Buffer.from(d ?? "", "base64url");
}
