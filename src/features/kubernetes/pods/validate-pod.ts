// Validates a pod spec, with the reasons and field paths that Kubernetes gives.

import ipaddr from "ipaddr.js";
import type { IPodSpec } from "kubernetes-models/v1/PodSpec";
import type { Findings } from "../findings.ts";
import { checkName, isName } from "../names.ts";
import { checkRange, itemsAt, requireOneOf } from "./validate/checks.ts";
import { checkContainers } from "./validate/containers.ts";
import { checkPlacement } from "./validate/placement.ts";
import { checkPodSecurity } from "./validate/security.ts";
import { checkVolumes } from "./validate/volumes.ts";

const maxNameservers = 3;
const maxSearchDomains = 32;

/** The spec must have its defaults. A StatefulSet adds a volume for each claim template first. */
export function validatePodSpec(findings: Findings, path: string, spec: IPodSpec): void {
  checkContainers(findings, path, spec, checkVolumes(findings, `${path}.volumes`, spec.volumes));
  checkPodSecurity(findings, `${path}.securityContext`, spec.securityContext);
  checkPlacement(findings, path, spec);
  checkDns(findings, path, spec);
  findings.oneOf(`${path}.restartPolicy`, spec.restartPolicy, ["Always", "OnFailure", "Never"]);
  findings.oneOf(`${path}.preemptionPolicy`, spec.preemptionPolicy, [
    "Never",
    "PreemptLowerPriority",
  ]);
  checkRange(findings, `${path}.activeDeadlineSeconds`, spec.activeDeadlineSeconds, 1);
  for (const field of [
    "serviceAccountName",
    "nodeName",
    "priorityClassName",
    "runtimeClassName",
  ] as const)
    if (spec[field] !== undefined)
      checkName(findings, `${path}.${field}`, spec[field], "dnsSubdomain");
  if (spec.os)
    requireOneOf(findings, `${path}.os${spec.os.name ? "" : ".name"}`, spec.os.name, [
      "linux",
      "windows",
    ]);
  if (spec.hostPID && spec.shareProcessNamespace)
    findings.invalid(
      `${path}.securityContext.shareProcessNamespace`,
      true,
      "hostPID is set too: keep only one",
    );
}

function checkDns(findings: Findings, path: string, spec: IPodSpec): void {
  for (const field of ["hostname", "subdomain"] as const)
    if (spec[field]) checkName(findings, `${path}.${field}`, spec[field], "dnsLabel");
  for (const [at, { ip, hostnames }] of itemsAt(`${path}.hostAliases`, spec.hostAliases)) {
    checkAddress(findings, `${at}.ip`, ip);
    for (const item of itemsAt(`${at}.hostnames`, hostnames))
      checkName(findings, ...item, "dnsSubdomain");
  }
  findings.oneOf(`${path}.dnsPolicy`, spec.dnsPolicy, [
    "ClusterFirst",
    "ClusterFirstWithHostNet",
    "Default",
    "None",
  ]);
  const config = `${path}.dnsConfig`;
  const { nameservers = [], searches = [], options } = spec.dnsConfig ?? {};
  if (spec.dnsPolicy === "None" && nameservers.length === 0)
    findings.required(
      spec.dnsConfig ? `${config}.nameservers` : config,
      "the dnsPolicy None needs a name server",
    );
  if (nameservers.length > maxNameservers)
    findings.invalid(`${config}.nameservers`, nameservers, `list at most ${maxNameservers}`);
  if (searches.length > maxSearchDomains)
    findings.invalid(`${config}.searches`, searches, `list at most ${maxSearchDomains}`);
  for (const item of itemsAt(`${config}.nameservers`, nameservers)) checkAddress(findings, ...item);
  for (const [at, domain] of itemsAt(`${config}.searches`, searches))
    if (domain !== "." && !isName("dnsSubdomain", domain.replaceAll(/_|\.$/g, "")))
      findings.invalid(at, domain, "use a lower-case domain name");
  for (const [at, { name }] of itemsAt(`${config}.options`, options))
    if (!name) findings.required(at, "an option needs a name");
}

function checkAddress(findings: Findings, path: string, address = ""): void {
  const isValid =
    address.length <= 45 &&
    (ipaddr.IPv4.isValidFourPartDecimal(address) || ipaddr.IPv6.isValid(address));
  if (!isValid) findings.invalid(path, address, "use an IP address");
}
