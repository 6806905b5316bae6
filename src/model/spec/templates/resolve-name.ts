import type { ExpansionBudget } from "../../../lib/expansion-budget.ts";
import type { ServiceSpec } from "../service-spec.ts";
import { createTemplateBudget } from "./expand-template.ts";
import { expandOrKeep, hasSwarmTemplate, mapStrings } from "./swarm-templates.ts";
import { buildTemplateContext } from "./template-context.ts";
import { parseTemplate, type TemplateNode, type TemplateTerm } from "./template-syntax.ts";

const placeholder = /\{\{\.(?:Task|Node)\.[\w.]+\}\}/g;

/**
 * Expands the parts of a templated name that are the same for all tasks of a service. Values that
 * differ by task stay as placeholders, such as `{{.Task.Slot}}`. A template that branches or
 * computes with such values can produce any name, and is returned unchanged.
 */
export function resolveTemplatedName(
  text: string,
  spec: ServiceSpec,
  budget?: ExpansionBudget,
): string {
  if (!hasSwarmTemplate(text)) return text;
  const context = buildTemplateContext(spec, { slot: 1 });
  const [ID, Slot] = ["{{.Task.ID}}", "{{.Task.Slot}}"];
  const Task = { ID, Slot, Name: `${context.Service.Name}.${Slot}.${ID}` };
  const expanded = expandOrKeep(text, () => ({ ...context, Task }), budget);
  return expanded !== text && parseTemplate(text).every(isSubstitution) ? expanded : text;
}

/** The spec at which the templates of all, taken together, exceed the limits on evaluation. */
export function findOversizedTemplates(specs: readonly ServiceSpec[]): ServiceSpec | undefined {
  const budget = createTemplateBudget();
  return specs.find((spec) => {
    mapStrings(spec.template, (text) =>
      budget.isExceeded ? text : resolveTemplatedName(text, spec, budget),
    );
    return budget.isExceeded;
  });
}

/** A resolved name with a sample value for each placeholder. */
export function sampleName(resolved: string): string {
  return resolved.replace(placeholder, "1");
}

function isSubstitution(part: TemplateNode): boolean {
  if (typeof part === "string") return true;
  if (part.kind !== "value" || part.variables.length > 0) return false;
  return part.term.kind === "path" || isSameForAllTasks(part.term);
}

function isSameForAllTasks(term: TemplateTerm): boolean {
  if (term.kind === "call") return term.operands.every(isSameForAllTasks);
  return term.kind === "constant" || term.fields[0] === "Service";
}
