// What ConfigMaps and Secrets share: their data and annotations are stored in a value set.

import { hasRecord } from "../../../model/state/objects/stored-object.ts";
import { sameValue } from "../../../model/state/same-value.ts";
import { maxUsers, parseUsers } from "../../secrets/route-users.ts";
import type { ValueSets } from "../../secrets/value-sets.ts";
import { checkName } from "../names.ts";
import { type KubeObject, nameOf, namespaceOf, withMetadata } from "../object.ts";
import type { Column, StoredKind, WriteContext } from "../resource.ts";

type Texts = Record<string, string>;
type WithContent = KubeObject & { data?: Texts; binaryData?: Texts; immutable?: boolean };

export const maxBytes = 2 ** 20;
const usersFileKey = "auth";
const dataFields = ["data", "binaryData"] as const;

export const dataColumn: Column<WithContent> = {
  name: "Data",
  cell: ({ data = {} }, { stored }) =>
    (hasRecord(stored, "values") ? stored.record.keys : Object.keys(data)).length,
};

function encodingOf({ kind }: WithContent, field: (typeof dataFields)[number]) {
  return kind === "ConfigMap" && field === "data" ? "utf8" : "base64";
}

function listEntries(object: WithContent) {
  return dataFields.flatMap((field) =>
    Object.entries(object[field] ?? {}).map(
      ([key, text]) => ({ field, key, text, encoding: encodingOf(object, field) }) as const,
    ),
  );
}

/** No finding may quote a value. */
export function validateContent(
  object: WithContent,
  { findings, previous }: WriteContext<WithContent>,
): void {
  let bytes = 0;
  for (const { field, key, text, encoding } of listEntries(object)) {
    checkName(findings, `${field}[${key}]`, key, "dataKey");
    if (field === "data" && Object.hasOwn(object.binaryData ?? {}, key))
      findings.invalid(`data[${key}]`, key, "binaryData has this key too. Remove one");
    bytes += Buffer.byteLength(text, encoding);
  }
  if (bytes > maxBytes)
    findings.add(
      "FieldValueTooLong",
      object.kind === "Secret" ? "data" : "[]",
      `Too long: the values have ${bytes} bytes, and the limit is ${maxBytes}. Split them`,
    );
  for (const field of previous?.immutable ? (["immutable", ...dataFields] as const) : [])
    if (!sameValue(object[field], previous?.[field]))
      findings.forbidden(field, "the object is immutable. Delete it, and create it again");
}

function splitContent<T extends WithContent>({
  data,
  binaryData,
  metadata: { annotations, ...metadata } = {},
  ...rest
}: T) {
  return { content: [data, binaryData, annotations], document: { ...rest, metadata } as T };
}

export function storeContent<T extends WithContent>(
  valueSets: ValueSets,
): Required<Pick<StoredKind<T>, "compile" | "load">> {
  return {
    async compile(object, { previous, stored, findings, caller: { signal, proof }, isDryRun }) {
      const { content, document } = splitContent(object);
      if (previous && stored?.record && sameValue(splitContent(previous).content, content))
        return { document, record: stored.record };
      const name = { kind: object.kind, namespace: namespaceOf(object), name: nameOf(object) };
      const entries = listEntries(object).toSorted((a, b) => (a.key < b.key ? -1 : 1));
      const values = new Map(
        entries.map(({ key, text, encoding }) => [key, Buffer.from(text, encoding)]),
      );
      const rest = {
        binaryKeys: Object.keys(object.binaryData ?? {}),
        annotations: object.metadata?.annotations ?? {},
      };
      const replaces = previous && hasRecord(stored, "values") ? stored : undefined;
      const options = { signal, proof, isDryRun, replaces };
      const record = await valueSets.write(name, { values, ...rest }, options);
      if (object.kind === "Secret" && parseUsers(values, usersFileKey).length > maxUsers)
        findings.warn(
          `data[${usersFileKey}]`,
          `an Ingress admits only the first ${maxUsers} users. For more, use auth-url`,
        );
      return { document, record };
    },
    async load(object, stored, caller) {
      if (!hasRecord(stored, "values")) return object;
      const { values, binaryKeys, annotations } = await valueSets.read(stored, caller);
      const loaded = withMetadata(
        object,
        Object.keys(annotations).length > 0 ? { annotations } : {},
      );
      const binary = new Set(binaryKeys);
      for (const [field, entries] of Map.groupBy(values, ([key]) =>
        binary.has(key) ? "binaryData" : "data",
      ))
        loaded[field] = Object.fromEntries(
          entries.map(([key, bytes]) => [
            key,
            Buffer.from(bytes).toString(encodingOf(object, field)),
          ]),
        );
      return loaded;
    },
  };
}
