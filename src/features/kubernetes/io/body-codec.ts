// The body of a stored object: its document as JSON, deflated, in base64.

import { constants, deflateRawSync, inflateRawSync } from "node:zlib";
import type { StoredObject } from "../../../model/state/objects/stored-object.ts";
import { type KubeObject, withMetadata } from "../object.ts";
import { formatTime } from "../time.ts";

/** The limits on objects count compressed bytes, but a node that lists them holds the documents. */
const maxCompressionRatio = 16;

/** Leaves out the metadata that the stored object has itself, so a body can serve as a template. */
export function encodeDocument(document: KubeObject): string {
  const { generateName, annotations, ownerReferences, finalizers, managedFields } =
    document.metadata ?? {};
  const metadata = { generateName, annotations, ownerReferences, finalizers, managedFields };
  const json = JSON.stringify({ ...document, metadata });
  const smallest = deflateRawSync(json);
  if (json.length <= smallest.length * maxCompressionRatio) return smallest.toString("base64");
  // This takes at least one bit for each byte.
  return deflateRawSync(json, { strategy: constants.Z_HUFFMAN_ONLY }).toString("base64");
}

function decodeDocument(stored: StoredObject): KubeObject {
  const { name, namespace, uid, generation, labels, createdAtMs, deletedAtMs } = stored;
  const document =
    stored.body === ""
      ? {}
      : JSON.parse(inflateRawSync(Buffer.from(stored.body, "base64")).toString());
  return withMetadata(document, {
    name,
    ...(namespace && { namespace }),
    uid,
    ...(generation > 0 && { generation }),
    creationTimestamp: formatTime(createdAtMs),
    ...(deletedAtMs !== undefined && {
      deletionTimestamp: formatTime(deletedAtMs),
      deletionGracePeriodSeconds: 0,
    }),
    ...(Object.keys(labels).length > 0 && { labels }),
  });
}

const documents = new WeakMap<StoredObject, WeakRef<KubeObject>>();

/** The cache is weak, so that documents take no memory on a node that nobody reads from. */
export function decodeCached<T extends KubeObject>(stored: StoredObject): T {
  const known = documents.get(stored)?.deref();
  const document = known ?? decodeDocument(stored);
  if (known === undefined) documents.set(stored, new WeakRef(document));
  return document as T;
}
