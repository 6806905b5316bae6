// Validates selectors, affinity, spread constraints and tolerations.

import type { INodeAffinity } from "kubernetes-models/v1/NodeAffinity";
import type { INodeSelectorTerm } from "kubernetes-models/v1/NodeSelectorTerm";
import type { IPodAffinity } from "kubernetes-models/v1/PodAffinity";
import type { IPodAffinityTerm } from "kubernetes-models/v1/PodAffinityTerm";
import type { IPodSpec } from "kubernetes-models/v1/PodSpec";
import type { IToleration } from "kubernetes-models/v1/Toleration";
import type { Findings } from "../../findings.ts";
import { checkLabels, checkName } from "../../names.ts";
import { checkSelector } from "../../selectors.ts";
import { checkRange, checkUnique, itemsAt, requireName } from "./checks.ts";

const required = "requiredDuringSchedulingIgnoredDuringExecution";
const preferred = "preferredDuringSchedulingIgnoredDuringExecution";
/** To place one pod, the scheduler matches all these selectors against all other pods. */
const maxTopologyLength = 8_192;

export function checkPlacement(findings: Findings, path: string, spec: IPodSpec): void {
  const { podAffinity, podAntiAffinity } = spec.affinity ?? {};
  const { length } = JSON.stringify([podAffinity, podAntiAffinity, spec.topologySpreadConstraints]);
  if (length > maxTopologyLength)
    findings.forbidden(
      `${path}.affinity`,
      `pod affinity and spread take ${length} characters as JSON, and the limit is ${maxTopologyLength}. Use fewer terms`,
    );
  checkLabels(findings, `${path}.nodeSelector`, spec.nodeSelector);
  checkNodeAffinity(findings, `${path}.affinity.nodeAffinity`, spec.affinity?.nodeAffinity);
  for (const field of ["podAffinity", "podAntiAffinity"] as const)
    checkPodAffinity(findings, `${path}.affinity.${field}`, spec.affinity?.[field]);
  checkSpread(findings, `${path}.topologySpreadConstraints`, spec.topologySpreadConstraints);
  for (const [at, toleration] of itemsAt(`${path}.tolerations`, spec.tolerations))
    checkToleration(findings, at, toleration);
}

function checkNodeAffinity(findings: Findings, path: string, affinity: INodeAffinity = {}): void {
  const [termsPath, terms] = [
    `${path}.${required}.nodeSelectorTerms`,
    affinity[required]?.nodeSelectorTerms,
  ];
  if (affinity[required] && !terms) findings.required(termsPath);
  for (const [at, term] of itemsAt(termsPath, terms)) {
    checkNodeTerm(findings, at, term);
    for (const [expression, { values }] of itemsAt(`${at}.matchExpressions`, term.matchExpressions))
      for (const item of itemsAt(`${expression}.values`, values))
        checkName(findings, ...item, "labelValue");
  }
  for (const [at, { weight = 0, preference }] of itemsAt(
    `${path}.${preferred}`,
    affinity[preferred],
  )) {
    checkRange(findings, `${at}.weight`, weight, 1, 100);
    checkNodeTerm(findings, `${at}.preference`, preference);
  }
}

export function checkNodeTerm(findings: Findings, path: string, term: INodeSelectorTerm): void {
  for (const [at, { key = "", operator, values = [] }] of itemsAt(
    `${path}.matchExpressions`,
    term.matchExpressions,
  )) {
    checkName(findings, `${at}.key`, key, "labelKey");
    if (operator === "In" || operator === "NotIn") {
      if (values.length === 0) findings.required(`${at}.values`, `${operator} needs a value`);
    } else if (operator === "Gt" || operator === "Lt") {
      if (values.length !== 1)
        findings.required(`${at}.values`, `${operator} needs exactly one value`);
    } else if (operator !== "Exists" && operator !== "DoesNotExist") {
      findings.invalid(`${at}.operator`, operator, "use In, NotIn, Exists, DoesNotExist, Gt or Lt");
    } else if (values.length > 0) findings.forbidden(`${at}.values`, `${operator} takes no values`);
  }
  for (const [at, { key, operator, values = [] }] of itemsAt(
    `${path}.matchFields`,
    term.matchFields,
  )) {
    if (key !== "metadata.name") findings.invalid(`${at}.key`, key, "use metadata.name");
    else
      for (const item of itemsAt(`${at}.values`, values))
        checkName(findings, ...item, "dnsSubdomain");
    if (operator !== "In" && operator !== "NotIn")
      findings.invalid(`${at}.operator`, operator, "use In or NotIn");
    else if (values.length !== 1) findings.required(`${at}.values`, "name exactly one node");
  }
}

function checkPodAffinity(findings: Findings, path: string, affinity: IPodAffinity = {}): void {
  for (const [at, term] of itemsAt(`${path}.${required}`, affinity[required]))
    checkPodTerm(findings, at, term);
  for (const [at, { weight = 0, podAffinityTerm }] of itemsAt(
    `${path}.${preferred}`,
    affinity[preferred],
  )) {
    checkRange(findings, `${at}.weight`, weight, 1, 100);
    checkPodTerm(findings, `${at}.podAffinityTerm`, podAffinityTerm);
  }
}

function checkPodTerm(findings: Findings, path: string, term: IPodAffinityTerm): void {
  checkPodSelector(findings, path, term);
  checkSelector(findings, `${path}.namespaceSelector`, term.namespaceSelector);
  for (const name of term.namespaces ?? [])
    checkName(findings, `${path}.namespace`, name, "dnsLabel");
  requireName(findings, `${path}.topologyKey`, term.topologyKey, "labelKey");
}

function checkPodSelector(findings: Findings, path: string, term: IPodAffinityTerm): void {
  checkSelector(findings, `${path}.labelSelector`, term.labelSelector);
  for (const field of ["matchLabelKeys", "mismatchLabelKeys"] as const) {
    if (term[field] && !term.labelSelector)
      findings.forbidden(`${path}.${field}`, "set labelSelector too");
    else
      for (const item of itemsAt(`${path}.${field}`, term[field]))
        checkName(findings, ...item, "labelKey");
  }
}

function checkSpread(
  findings: Findings,
  path: string,
  constraints: IPodSpec["topologySpreadConstraints"],
): void {
  const seen = new Set<string>();
  for (const [at, constraint] of itemsAt(path, constraints).reverse()) {
    const { maxSkew = 0, topologyKey, whenUnsatisfiable = "", minDomains } = constraint;
    checkRange(findings, `${at}.maxSkew`, maxSkew, 1);
    if (!topologyKey) findings.required(`${at}.topologyKey`);
    findings.oneOf(`${at}.whenUnsatisfiable`, whenUnsatisfiable, [
      "DoNotSchedule",
      "ScheduleAnyway",
    ]);
    checkUnique(
      findings,
      `${at}.{topologyKey, whenUnsatisfiable}`,
      `${topologyKey}, ${whenUnsatisfiable}`,
      seen,
    );
    checkRange(findings, `${at}.minDomains`, minDomains, 1);
    if (minDomains && whenUnsatisfiable !== "DoNotSchedule")
      findings.invalid(`${at}.minDomains`, minDomains, "remove it, or use DoNotSchedule");
    for (const field of ["nodeAffinityPolicy", "nodeTaintsPolicy"] as const)
      findings.oneOf(`${at}.${field}`, constraint[field], ["Honor", "Ignore"]);
    checkPodSelector(findings, at, constraint);
  }
}

function checkToleration(findings: Findings, path: string, toleration: IToleration): void {
  const { key, operator = "Equal", value = "", effect, tolerationSeconds } = toleration;
  if (key) checkName(findings, `${path}.key`, key, "labelKey");
  else if (operator !== "Exists")
    findings.invalid(`${path}.operator`, operator, "set a key, or use Exists");
  findings.oneOf(`${path}.operator`, operator, ["Equal", "Exists"]);
  if (operator === "Equal") checkName(findings, `${path}.operator`, value, "labelValue");
  if (operator === "Exists" && value)
    findings.invalid(`${path}.operator`, operator, "remove the value, or use Equal");
  findings.oneOf(`${path}.effect`, effect, ["NoExecute", "NoSchedule", "PreferNoSchedule"]);
  if (tolerationSeconds !== undefined && effect !== "NoExecute")
    findings.invalid(`${path}.effect`, effect, "tolerationSeconds needs NoExecute");
}
