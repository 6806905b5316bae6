import type { ExpansionBudget } from "../../lib/expansion-budget.ts";
import type { ServiceSpec } from "../../model/spec/service-spec.ts";
import { describeTemplateLimits } from "../../model/spec/templates/expand-template.ts";
import {
  hasSwarmTemplate,
  mapStrings,
  tryExpand,
} from "../../model/spec/templates/swarm-templates.ts";
import { buildTemplateContext } from "../../model/spec/templates/template-context.ts";
import { ManifestTooLargeError } from "../load/project-budget.ts";
import type { Section } from "../load/section.ts";

const sampleTask = {
  slot: 1,
  taskId: "0".repeat(12),
  node: { id: "0".repeat(52), name: "n" },
  platform: { os: "linux", arch: "amd64" },
};

/** Validates Swarm template expressions against a sample task, so that they cannot fail later. */
export function checkTemplates(spec: ServiceSpec, section: Section, budget: ExpansionBudget): void {
  const { diagnostics } = section;
  const { environment, hostname, mounts } = spec.template;
  const fill = (text: string) => {
    const filled = tryExpand(text, () => buildTemplateContext(spec, sampleTask), budget);
    if (!budget.isExceeded) return filled;
    const message = `evaluating the project's templates exceeds ${describeTemplateLimits()}`;
    throw new ManifestTooLargeError(section.position, message);
  };
  const mustFill = (key: string, text: string) => {
    const filled = fill(text);
    if (typeof filled === "string") return filled;
    diagnostics.problem(
      section.positionOf(key),
      `cannot expand the template in \`${key}\`: ${filled.message}`,
      "correct the template, or write the value out",
    );
    return undefined;
  };

  const written = section.pairs("environment");
  for (const [key, value] of Object.entries(environment)) {
    const filled = fill(value);
    if (typeof filled === "string") continue;
    diagnostics.notice(
      written.get(key)?.position ?? section.positionOf("env_file"),
      `\`${key}\` is passed to the container unchanged, because it is not a valid Swarm template: ${filled.message}`,
      "ignore this if the application expands it",
    );
  }
  mapStrings(mounts, (text) => mustFill("volumes", text) ?? text);
  const name = hostname && mustFill("hostname", hostname);
  if (hostname && name && !/^(?=.{1,63}$)[A-Za-z0-9](?:[A-Za-z0-9._-]*[A-Za-z0-9])?$/.test(name)) {
    const hint = hasSwarmTemplate(hostname) ? `it expands to a name like \`${name}\`` : undefined;
    section.reject("hostname", "a host name of at most 63 letters, digits, `-`, `_` and `.`", hint);
  }
}
