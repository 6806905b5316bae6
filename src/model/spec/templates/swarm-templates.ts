import type { ExpansionBudget } from "../../../lib/expansion-budget.ts";
import type { TaskTemplate } from "../service-spec.ts";
import { createTemplateBudget, expandTemplate, type TemplateContext } from "./expand-template.ts";
import { TemplateError } from "./template-syntax.ts";

/**
 * Expands templates where Swarm does: in environment values, the host name and mounts. Compose
 * expands none, and its files may contain templates for other programs. So a string is expanded
 * only if it refers to a node, service or task, and to nothing that Swarm does not know.
 */

const contextReference = /\{\{(?:[^{}]{0,200}[\s($-])?\.(?:Node|Service|Task)\.\w/;
/** Matches the escape that passes literal braces to a program: `{{"{{"}}`. */
const escapedBraces = /\{\{-?\s*["`][^"`{]*\{\{/;

/**
 * Whether a string looks like a Swarm template: `{{.Task.Slot}}`, `{{index .Service.Labels "a"}}`.
 */
export function hasSwarmTemplate(text: string): boolean {
  return contextReference.test(text) || escapedBraces.test(text);
}

/** Returns the expanded string, or the error. */
export function tryExpand(
  text: string,
  getContext: () => TemplateContext,
  budget?: ExpansionBudget,
): string | TemplateError {
  try {
    return hasSwarmTemplate(text) ? expandTemplate(text, getContext(), {}, budget) : text;
  } catch (error) {
    if (error instanceof TemplateError) return error;
    throw error;
  }
}

/** Returns the expanded string, or the original if expansion fails. */
export function expandOrKeep(
  text: string,
  getContext: () => TemplateContext,
  budget?: ExpansionBudget,
): string {
  const expanded = tryExpand(text, getContext, budget);
  return typeof expanded === "string" ? expanded : text;
}

/**
 * Expands a container's templates for one task. An invalid host name or mount throws, so that the
 * wrong path is never mounted.
 */
export function expandTaskTemplate(
  template: TaskTemplate,
  getContext: () => TemplateContext,
): TaskTemplate {
  const { environment, hostname, mounts } = template;
  const budget = createTemplateBudget();
  const mustExpand = (key: string, text: string) => {
    const expanded = tryExpand(text, getContext, budget);
    if (typeof expanded === "string") return expanded;
    throw new TemplateError(
      `Cannot expand \`${key}\`: ${expanded.message}. Correct the template, then deploy again.`,
    );
  };
  return {
    ...template,
    environment: mapStrings(environment, (text) => expandOrKeep(text, getContext, budget)),
    ...(hostname !== undefined && { hostname: mustExpand("hostname", hostname) }),
    mounts: mapStrings(mounts, (text) => mustExpand("volumes", text)),
  };
}

/**
 * Applies `transform` to every string value in JSON data, such as a mount's source, target, labels
 * and driver options.
 */
export function mapStrings<Data extends object>(
  data: Data,
  transform: (text: string) => string,
): Data {
  return JSON.parse(JSON.stringify(data), (_key, value: unknown) =>
    typeof value === "string" ? transform(value) : value,
  );
}
