import type { TaskTemplate } from "../service-spec.ts";
import { fillTemplate, type TemplateFacts } from "./fill-template.ts";
import { TemplateError } from "./template-syntax.ts";

/**
 * Expands templates where Swarm does: in environment values, the host name and mounts. Compose
 * expands none, and its files may contain templates for other programs. So a string is expanded
 * only if it refers to a node, service or task, and to nothing that Swarm does not know.
 */

const namesFacts = /\{\{(?:[^{}]{0,200}[\s($-])?\.(?:Node|Service|Task)\.\w/;
/** Matches the escape that passes literal braces to a program: `{{"{{"}}`. */
const quotesBraces = /\{\{-?\s*["`][^"`{]*\{\{/;

/**
 * Whether a string looks like a Swarm template: `{{.Task.Slot}}`, `{{index .Service.Labels "a"}}`.
 */
export function holdsSwarmTemplate(text: string): boolean {
  return namesFacts.test(text) || quotesBraces.test(text);
}

/** Returns the expanded string, or the error. */
export function tryToFill(text: string, factsOf: () => TemplateFacts): string | TemplateError {
  try {
    return holdsSwarmTemplate(text) ? fillTemplate(text, factsOf()) : text;
  } catch (error) {
    if (error instanceof TemplateError) return error;
    throw error;
  }
}

/** Returns the expanded string, or the original if expansion fails. */
export function filledText(text: string, factsOf: () => TemplateFacts): string {
  const filled = tryToFill(text, factsOf);
  return typeof filled === "string" ? filled : text;
}

/**
 * Expands a container's templates for one task. An invalid host name or mount throws, so that the
 * wrong path is never mounted.
 */
export function filledIn(template: TaskTemplate, factsOf: () => TemplateFacts): TaskTemplate {
  const { environment, hostname, mounts } = template;
  const mustFill = (key: string, text: string) => {
    const filled = tryToFill(text, factsOf);
    if (typeof filled === "string") return filled;
    throw new TemplateError(`Cannot expand \`${key}\`: ${filled.message}`);
  };
  return {
    ...template,
    environment: fillTexts(environment, (text) => filledText(text, factsOf)),
    ...(hostname !== undefined && { hostname: mustFill("hostname", hostname) }),
    mounts: fillTexts(mounts, (text) => mustFill("volumes", text)),
  };
}

/**
 * Applies `transform` to every string value in JSON data, such as a mount's source, target, labels
 * and driver options.
 */
export function fillTexts<Data extends object>(data: Data, fill: (text: string) => string): Data {
  return JSON.parse(JSON.stringify(data), (_key, value: unknown) =>
    typeof value === "string" ? fill(value) : value,
  );
}
