import { forbidden } from "../admission/policies.ts";
import { accepted, rejected } from "../apply-result.ts";
import type { RecordRules } from "../objects/record-rules.ts";
import { recordsOf } from "../objects/stored-object.ts";

export const priorityRules: RecordRules<"priority"> = {
  admit: () => forbidden("Only an admin may change a priority class.", "Use an admin token."),
  onPut(state, { name, record }) {
    const other = recordsOf(state, "priority")
      .values()
      .find((each) => each.record.isDefault && each.name !== name);
    if (!record.isDefault || other === undefined) return accepted(state);
    const message = `PriorityClass ${other.name} is already the default. Unset its \`globalDefault\` first.`;
    return rejected(state, "forbidden", message);
  },
};
