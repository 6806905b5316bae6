import type { ISecret } from "kubernetes-models/v1/Secret";
import { mask } from "../../../model/reasons/mask.ts";
import type { ValueSets } from "../../secrets/value-sets.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import type { Findings } from "../findings.ts";
import type { Resource } from "../resource.ts";
import { dataColumn, storeContent, validateContent } from "./content.ts";
import { describeNewUsers } from "./secret-users.ts";

const requiredKeys = new Map([
  ["kubernetes.io/tls", ["tls.crt", "tls.key"]],
  ["kubernetes.io/ssh-auth", ["ssh-privatekey"]],
  ["kubernetes.io/basic-auth", ["username", "password"]],
  ["kubernetes.io/dockercfg", [".dockercfg"]],
  ["kubernetes.io/dockerconfigjson", [".dockerconfigjson"]],
]);

const accountAnnotation = "kubernetes.io/service-account.name";

export function createSecretResource(valueSets: ValueSets): Resource<ISecret> {
  return {
    group: "",
    version: "v1",
    kind: "Secret",
    plural: "secrets",
    isNamespaced: true,
    readRole: "deploy",
    selectableFields: ["type"],
    columns: [nameColumn, { name: "Type", cell: ({ type = "" }) => type }, dataColumn, ageColumn],
    stored: {
      setDefaults(secret) {
        secret.type ||= "Opaque";
        const encoded = Object.entries(secret.stringData ?? {}).map(([key, text]) => [
          key,
          Buffer.from(text).toString("base64"),
        ]);
        if (encoded.length > 0) secret.data = { ...secret.data, ...Object.fromEntries(encoded) };
        delete secret.stringData;
      },
      async refuseStale(secret, context) {
        const { refuseStaleValues } = await import("./stale-values.ts");
        await refuseStaleValues(valueSets, secret, context);
      },
      validate(secret, context) {
        const { findings, previous = secret } = context;
        if (secret.type !== previous.type)
          findings.invalid(
            "type",
            secret.type,
            "field is immutable. Delete the Secret, and create it again",
          );
        validateContent(secret, context);
        validateType(secret, findings);
      },
      describeAccess: describeNewUsers,
      inspect: (secret, { findings }) => validateType(secret, findings),
      ...storeContent<ISecret>(valueSets),
    },
  };
}

function validateType({ type = "", data = {}, metadata }: ISecret, findings: Findings): void {
  const keys = requiredKeys.get(type) ?? [];
  if (type === "kubernetes.io/basic-auth" && keys.some((key) => key in data)) return;
  for (const key of keys) {
    const value = data[key];
    if (value === undefined || (value === "" && key === "ssh-privatekey"))
      findings.required(`data[${key}]`, `the type ${type} needs it`);
    else if (key.startsWith(".docker") && !isJsonObject(value))
      findings.invalid(`data[${key}]`, mask, "use a JSON object");
  }
  if (type !== "kubernetes.io/service-account-token") return;
  if (!metadata?.annotations?.[accountAnnotation])
    findings.required(`metadata.annotations[${accountAnnotation}]`);
  findings.alert(
    "type",
    "Skein adds no token to this Secret. Use the token that is mounted in each pod",
  );
}

function isJsonObject(base64: string): boolean {
  try {
    const value: unknown = JSON.parse(Buffer.from(base64, "base64").toString());
    return typeof value === "object" && !Array.isArray(value);
  } catch {
    return false;
  }
}
