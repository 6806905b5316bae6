import type { TaskTemplate } from "../service-spec.ts";
import { fillTemplate, type TemplateFacts } from "./fill-template.ts";
import { TemplateError } from "./template-syntax.ts";

/**
 * Where Swarm fills in templates: values of the environment, the host name, and mounts. Compose
 * fills in none, and its files hold those of other programs. So a text counts as Swarm's only
 * where it names a node, service or task, and nothing that Swarm would not know.
 */

const namesFacts = /\{\{(?:[^{}]{0,200}[\s($-])?\.(?:Node|Service|Task)\.\w/;
/** How a stack hands braces on to its program: `{{"{{"}}`. */
const quotesBraces = /\{\{-?\s*["`][^"`{]*\{\{/;

/** Whether it looks like one: `{{.Task.Slot}}`, `{{index .Service.Labels "a"}}`. */
export function holdsSwarmTemplate(text: string): boolean {
  return namesFacts.test(text) || quotesBraces.test(text);
}

/** The text as a task has it, or why it cannot be filled in. */
export function tryToFill(text: string, factsOf: () => TemplateFacts): string | TemplateError {
  try {
    return holdsSwarmTemplate(text) ? fillTemplate(text, factsOf()) : text;
  } catch (error) {
    if (error instanceof TemplateError) return error;
    throw error;
  }
}

/** The same, but what cannot be filled in stays as it is. */
export function filledText(text: string, factsOf: () => TemplateFacts): string {
  const filled = tryToFill(text, factsOf);
  return typeof filled === "string" ? filled : text;
}

/** What a container is made of in one task. Throws rather than mount another place. */
export function filledIn(template: TaskTemplate, factsOf: () => TemplateFacts): TaskTemplate {
  const { environment, hostname, mounts } = template;
  const mustFill = (key: string, text: string) => {
    const filled = tryToFill(text, factsOf);
    if (typeof filled === "string") return filled;
    throw new TemplateError(`\`${key}\` cannot be filled in: ${filled.message}`);
  };
  return {
    ...template,
    environment: fillTexts(environment, (text) => filledText(text, factsOf)),
    ...(hostname !== undefined && { hostname: mustFill("hostname", hostname) }),
    mounts: fillTexts(mounts, (text) => mustFill("volumes", text)),
  };
}

/** Of a mount that is source and target, and the labels and driver's options of its volume. */
export function fillTexts<Data extends object>(data: Data, fill: (text: string) => string): Data {
  return JSON.parse(JSON.stringify(data), (_key, value: unknown) =>
    typeof value === "string" ? fill(value) : value,
  );
}
