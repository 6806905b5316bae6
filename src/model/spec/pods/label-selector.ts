// Label selectors, which choose tasks, nodes and namespaces.

import { z } from "zod";

export type Labels = Readonly<Record<string, string>>;

/** All requirements must hold, so an empty selector matches everything. */
export const labelSelectorSchema = z.array(
  z.strictObject({
    key: z.string(),
    operator: z.enum(["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"]),
    values: z.array(z.string()),
  }),
);

export type LabelSelector = z.infer<typeof labelSelectorSchema>;

export function matchesSelector(selector: LabelSelector, labels: Labels): boolean {
  return selector.every((requirement) => meetsRequirement(requirement, labels));
}

function meetsRequirement({ key, operator, values }: LabelSelector[number], labels: Labels) {
  const value = Object.hasOwn(labels, key) ? labels[key] : undefined;
  if (value === undefined) return operator === "NotIn" || operator === "DoesNotExist";
  switch (operator) {
    case "In":
      return values.includes(value);
    case "NotIn":
      return !values.includes(value);
    case "Exists":
      return true;
    case "DoesNotExist":
      return false;
    case "Gt":
      return value !== "" && Number(value) > Number(values[0]);
    case "Lt":
      return value !== "" && Number(value) < Number(values[0]);
  }
}

/** `app In web,api and tier Exists`, for messages. */
export function formatLabelSelector(selector: LabelSelector): string {
  const terms = selector.map(({ key, operator, values }) => `${key} ${operator} ${values}`.trim());
  return terms.join(" and ") || "any labels";
}
