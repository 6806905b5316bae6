// The checks that several workload kinds share.

import type { IPodTemplateSpec } from "kubernetes-models/v1/PodTemplateSpec";
import { maxReplicas } from "../../../compose/schema/deploy-keys.ts";
import { matchesSelector } from "../../../model/spec/pods/label-selector.ts";
import { sameValue } from "../../../model/state/index.ts";
import type { Findings } from "../findings.ts";
import { checkAnnotations, checkLabels } from "../names.ts";
import { validatePodSpec } from "../pods/validate-pod.ts";
import { checkSelector, type KubeSelector, toSelector } from "../selectors.ts";

type Templated = { readonly selector?: KubeSelector; readonly template?: IPodTemplateSpec };

export function checkTemplate(
  findings: Findings,
  path: string,
  template: IPodTemplateSpec = {},
): void {
  checkLabels(findings, `${path}.labels`, template.metadata?.labels);
  checkAnnotations(findings, `${path}.annotations`, template.metadata?.annotations);
  validatePodSpec(findings, `${path}.spec`, template.spec ?? { containers: [] });
}

/** Checks that a workload selects its own pods. */
export function checkOwnSelector(findings: Findings, { selector, template }: Templated): void {
  const labels = template?.metadata?.labels;
  const known = findings.errors.length;
  checkSelector(findings, "spec.selector", selector);
  if (findings.errors.length > known) return;
  if (selector === undefined) findings.required("spec.selector");
  else if (toSelector(selector).length === 0)
    findings.invalid("spec.selector", selector, "name at least one label of the template");
  if (selector === undefined || !matchesSelector(toSelector(selector), labels ?? {}))
    findings.invalid(
      "spec.template.metadata.labels",
      labels,
      "add the labels that spec.selector asks for",
    );
}

/** Checks the spec of a workload whose pods run until they are replaced. */
export function checkLongRunning(
  findings: Findings,
  spec: Templated & { readonly replicas?: number; readonly minReadySeconds?: number },
): void {
  checkCounts(findings, "spec", spec, ["replicas", "minReadySeconds"]);
  checkOwnSelector(findings, spec);
  checkTemplate(findings, "spec.template", spec.template);
  const { restartPolicy, activeDeadlineSeconds } = spec.template?.spec ?? {};
  findings.oneOf("spec.template.spec.restartPolicy", restartPolicy, ["Always"]);
  if (activeDeadlineSeconds !== undefined)
    findings.forbidden(
      "spec.template.spec.activeDeadlineSeconds",
      "these pods never finish. Use a Job",
    );
}

const podCounts = ["replicas", "completions", "parallelism"];

export function checkCounts<Field extends string>(
  findings: Findings,
  path: string,
  holder: { readonly [Key in NoInfer<Field>]?: number } | undefined,
  fields: readonly Field[],
): void {
  for (const field of fields) {
    const count = holder?.[field] ?? 0;
    if (count < 0) findings.invalid(`${path}.${field}`, count, "use 0 or more");
    if (count > maxReplicas && podCounts.includes(field))
      findings.forbidden(
        `${path}.${field}`,
        `${count} pods are too many for one workload. Use at most ${maxReplicas}`,
      );
  }
}

/** Checks a count or percentage, and returns its number. */
export function checkShare(
  findings: Findings,
  path: string,
  share: number | string = 0,
  maxPercent = 100,
): number {
  const number = typeof share === "number" ? share : Number(/^(\d+)%$/.exec(share)?.[1]);
  if (Number.isNaN(number) || number < 0)
    findings.invalid(path, share, `use a count of 0 or more, or a percentage such as "25%"`);
  else if (typeof share === "string" && number > maxPercent)
    findings.invalid(path, share, `use at most ${maxPercent}%`);
  return number;
}

export function findChangedFields<Spec extends object>(spec: Spec, previous: Spec | undefined) {
  if (previous === undefined) return [];
  const fields = Object.keys({ ...previous, ...spec }) as (keyof Spec & string)[];
  return fields.filter((field) => !sameValue(spec[field], previous[field]));
}

export function checkImmutable<Spec extends object>(
  findings: Findings,
  spec: Spec,
  previous: Spec | undefined,
  fields: readonly (keyof Spec)[],
): void {
  // Clients match the first three words.
  const detail = "field is immutable. Delete the object and create it again";
  for (const field of findChangedFields(spec, previous))
    if (fields.includes(field)) findings.invalid(`spec.${field}`, spec[field], detail);
}
