// Turns the content of ConfigMaps and Secrets into records, and back.

import { hash } from "node:crypto";
import { buffer } from "node:stream/consumers";
import { pack, unpack } from "msgpackr";
import { z } from "zod";
import { type Abortable, messageOf } from "../../../lib/index.ts";
import { secretObjectKey } from "../../../model/state/keys/sealed-name.ts";
import { describeObject, type ObjectName } from "../../../model/state/objects/stored-object.ts";
import type { ValueSetRecord } from "../../../model/state/secrets/value-set-record.ts";
import type { ValueSet } from "../../../model/state/secrets/value-sets.ts";
import type { ContentService } from "../../../transport/blobs/index.ts";
import { SecretsError } from "../errors.ts";
import type { ValueSetContent, ValueSets } from "../value-sets.ts";
import type { KeyService } from "./key-service.ts";

/** Every node holds inline content in memory. Larger content becomes a blob. */
const maxInlineBytes = 16 * 1024;

const text = z.string();
/** Pairs rather than maps, since `__proto__` is a valid key. */
const encodedSchema = z.object({
  values: z.array(z.tuple([text, z.instanceof(Uint8Array)])),
  binaryKeys: z.array(text),
  annotations: z.array(z.tuple([text, text])),
});

type Blobs = Pick<ContentService, "put" | "storeOnQuorum" | "fetch" | "read">;

export class ValueSetStore implements ValueSets {
  readonly #keys: KeyService;
  readonly #blobs: Blobs;

  constructor(keys: KeyService, blobs: Blobs) {
    this.#keys = keys;
    this.#blobs = blobs;
  }

  async write(
    name: ObjectName,
    { values, binaryKeys, annotations }: ValueSetContent,
    options: Abortable & { readonly isDryRun: boolean },
  ): Promise<ValueSetRecord> {
    const plain = pack({
      values: [...values],
      binaryKeys,
      annotations: Object.entries(annotations),
    });
    const envelope =
      name.kind === "Secret" ? this.#keys.seal(secretObjectKey(name), plain) : undefined;
    const bytes = envelope ? Buffer.from(envelope.box, "base64") : plain;
    const record = {
      type: "values" as const,
      keys: [...values.keys()].sort(),
      ...(envelope && { sealedKey: envelope.key }),
    };
    if (bytes.length <= maxInlineBytes) return { ...record, content: bytes.toString("base64") };
    if (options.isDryRun)
      return {
        ...record,
        content: { digest: `sha256:${hash("sha256", bytes)}`, size: bytes.length },
      };
    const content = await this.#blobs.put([bytes], options);
    await this.#blobs.storeOnQuorum([content], options);
    return { ...record, content };
  }

  async open(set: ValueSet, options: Abortable): Promise<ValueSetContent["values"]> {
    return (await this.#decode(set, "open", options)).values;
  }

  read(set: ValueSet, client: Abortable & { readonly proof?: string | undefined }) {
    return this.#decode(set, "openForClient", client);
  }

  async #decode(
    set: ValueSet,
    unseal: "open" | "openForClient",
    options: Abortable,
  ): Promise<ValueSetContent> {
    const bytes = await this.#fetch(set, options);
    const key = set.record.sealedKey;
    const plain =
      key === undefined
        ? bytes
        : await this.#keys[unseal](
            secretObjectKey(set),
            { key, box: bytes.toString("base64") },
            options,
          );
    const { values, binaryKeys, annotations } = encodedSchema.parse(unpack(plain));
    return { values: new Map(values), binaryKeys, annotations: Object.fromEntries(annotations) };
  }

  async #fetch(set: ValueSet, { signal }: Abortable): Promise<Buffer> {
    const { content } = set.record;
    if (typeof content === "string") return Buffer.from(content, "base64");
    await this.#blobs.fetch(content, { signal }).catch((cause: unknown) => {
      signal.throwIfAborted();
      // Not `not_found`: a client would take the object for deleted.
      const message = `Cannot fetch ${describeObject(set)}. ${messageOf(cause)} If its content is lost, delete it and create it again.`;
      throw new SecretsError("no_quorum", message, { cause });
    });
    return await buffer(this.#blobs.read(content.digest));
  }
}
