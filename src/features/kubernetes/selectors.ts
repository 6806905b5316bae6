// Converts, checks and formats the label selectors inside objects.

import type { IDeploymentSpec } from "kubernetes-models/apps/v1/DeploymentSpec";
import type { LabelSelector } from "../../model/spec/pods/label-selector.ts";
import type { Findings } from "./findings.ts";
import { checkLabels, checkName } from "./names.ts";

export type KubeSelector = IDeploymentSpec["selector"];

/** The selector must have passed {@link checkSelector}. */
export function toSelector({
  matchLabels = {},
  matchExpressions = [],
}: KubeSelector): LabelSelector {
  type Requirement = LabelSelector[number];
  return [
    ...Object.entries(matchLabels).map(
      ([key, value]): Requirement => ({ key, operator: "In", values: [value] }),
    ),
    ...matchExpressions.map(({ key, operator, values = [] }) => ({
      key,
      operator: operator as Requirement["operator"],
      values,
    })),
  ];
}

export function checkSelector(findings: Findings, path: string, selector: KubeSelector = {}): void {
  checkLabels(findings, `${path}.matchLabels`, selector.matchLabels);
  for (const [i, { key, operator, values = [] }] of (selector.matchExpressions ?? []).entries()) {
    const at = `${path}.matchExpressions[${i}]`;
    checkName(findings, `${at}.key`, key ?? "", "labelKey");
    if (operator === "In" || operator === "NotIn") {
      if (values.length === 0) findings.required(`${at}.values`, `${operator} needs a value`);
    } else if (operator !== "Exists" && operator !== "DoesNotExist") {
      findings.invalid(`${at}.operator`, operator, "use In, NotIn, Exists or DoesNotExist");
    } else if (values.length > 0) findings.forbidden(`${at}.values`, `${operator} takes no values`);
    for (const [j, value] of values.entries())
      checkName(findings, `${at}.values[${j}]`, value, "labelValue");
  }
}

/** The syntax of `kubectl get -l`. Empty for a selector that matches everything. */
export function formatSelector(selector: KubeSelector = {}): string {
  const terms = toSelector(selector).map(({ key, operator, values }) => {
    if (values.length === 0) return operator === "Exists" ? key : `!${key}`;
    if (operator === "In" && values.length === 1) return `${key}=${values[0]}`;
    return `${key} ${operator.toLowerCase()} (${values.join(",")})`;
  });
  return terms.sort().join(",");
}
