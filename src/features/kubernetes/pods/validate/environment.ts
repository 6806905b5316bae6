// Validates environment variables and downward API references. Values are never quoted.

import type { IContainer } from "kubernetes-models/v1/Container";
import type { IEnvVarSource } from "kubernetes-models/v1/EnvVarSource";
import type { Findings } from "../../findings.ts";
import { checkName } from "../../names.ts";
import { itemsAt, requireName, requireOneOf } from "./checks.ts";

const identity = ["metadata.name", "metadata.namespace", "metadata.uid"];
const podFields = {
  variable: [
    ...identity,
    "spec.nodeName",
    "spec.serviceAccountName",
    "status.hostIP",
    "status.hostIPs",
    "status.podIP",
    "status.podIPs",
  ],
  file: [...identity, "metadata.labels", "metadata.annotations"],
};
const resourceFields = ["cpu", "memory", "ephemeral-storage"].flatMap((name) => [
  `limits.${name}`,
  `requests.${name}`,
]);

export function checkEnvironment(
  findings: Findings,
  path: string,
  { env, envFrom }: IContainer,
): void {
  for (const [at, { name, value, valueFrom }] of itemsAt(`${path}.env`, env)) {
    if (!name) findings.required(`${at}.name`);
    checkVariableName(findings, `${at}.name`, name);
    if (!valueFrom) continue;
    if (value || Object.keys(valueFrom).length !== 1)
      findings.invalid(`${at}.valueFrom`, "", "set either value, or exactly one source");
    checkDownwardApi(findings, `${at}.valueFrom`, valueFrom, "variable");
    for (const source of ["configMapKeyRef", "secretKeyRef"] as const) {
      const reference = valueFrom[source];
      if (!reference) continue;
      checkName(findings, `${at}.valueFrom.${source}.name`, reference.name ?? "", "dnsSubdomain");
      requireName(findings, `${at}.valueFrom.${source}.key`, reference.key, "dataKey");
    }
  }
  for (const [at, { prefix, ...sources }] of itemsAt(`${path}.envFrom`, envFrom)) {
    checkVariableName(findings, `${at}.prefix`, prefix);
    if (Object.keys(sources).length !== 1)
      findings.invalid(`${path}.envFrom`, "", "set either configMapRef or secretRef in each item");
    for (const [source, { name }] of Object.entries(sources))
      requireName(findings, `${at}.${source}.name`, name, "dnsSubdomain");
  }
}

function checkVariableName(findings: Findings, path: string, name = ""): void {
  if (/[^ -~]|=/.test(name))
    findings.invalid(
      path,
      name.replace(/=.*/s, "=…"),
      'use printable ASCII characters other than "="',
    );
}

export function checkDownwardApi(
  findings: Findings,
  path: string,
  { fieldRef, resourceFieldRef }: IEnvVarSource,
  use: keyof typeof podFields,
): void {
  if (fieldRef) {
    const at = `${path}.fieldRef.fieldPath`;
    const { apiVersion, fieldPath = "" } = fieldRef;
    const key = /^metadata\.(?:labels|annotations)\['(.*)'\]$/.exec(fieldPath)?.[1];
    if (!fieldPath) findings.required(at);
    else if (apiVersion !== "v1") findings.invalid(at, fieldPath, 'set apiVersion to "v1"');
    else if (key !== undefined)
      checkName(findings, `${path}.fieldRef`, key.toLowerCase(), "labelKey");
    else if (Object.values(podFields).flat().includes(fieldPath))
      findings.oneOf(at, fieldPath, podFields[use]);
    else findings.invalid(at, fieldPath, `use one of ${podFields[use].join(", ")}`);
  }
  if (resourceFieldRef) {
    const at = `${path}.resourceFieldRef`;
    const { containerName, resource, divisor = "0" } = resourceFieldRef;
    if (use === "file" && !containerName) findings.required(`${at}.containerName`);
    else requireOneOf(findings, `${at}.resource`, resource, resourceFields);
    if (!resourceFields.includes(resource)) return;
    const units = resource.endsWith("cpu") ? /^(0|1m?)$/ : /^(0|1([kKMGTPE]i?)?)$/;
    if (!units.test(`${divisor}`))
      findings.invalid(
        `${at}.divisor`,
        divisor,
        "use one unit, such as 1m of CPU or 1Mi of memory",
      );
  }
}
