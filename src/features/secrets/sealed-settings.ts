// Keeps variables and arguments of a container in a secret. The spec has placeholders, and the
// secret maps them to their values. It is versioned, backed up and rolled back like a mounted one.

import { z } from "zod";
import type { TaskTemplate, TemplateContext } from "../../model/spec/index.ts";
import { createTemplateBudget } from "../../model/spec/templates/expand-template.ts";
import { expandOrKeep, mapStrings } from "../../model/spec/templates/swarm-templates.ts";
import { SecretsError } from "./errors.ts";

type Settings = Pick<TaskTemplate, "environment" | "entrypoint" | "command">;

/** A secret with this target is applied instead of mounted. */
export const sealedSettingsTarget = "/run/skein/sealed-settings";

const contentSchema = z.record(z.string(), z.string());

/** Returns undefined if nothing is to be sealed. */
export function sealSettings(container: Settings, isSecret: (text: string) => boolean) {
  const sealed = new Map<string, string>();
  const settings = mapStrings(pickSettings(container), (text) => {
    if (!isSecret(text)) return text;
    const placeholder = `[sealed ${sealed.size + 1}]`;
    sealed.set(placeholder, text);
    return placeholder;
  });
  if (sealed.size === 0) return undefined;
  return {
    settings,
    content: new TextEncoder().encode(JSON.stringify(Object.fromEntries(sealed))),
  };
}

export function unsealSettings(
  template: TaskTemplate,
  content: Uint8Array,
  facts: TemplateContext,
): TaskTemplate {
  const sealed = parseContent(content);
  const budget = createTemplateBudget();
  const { environment, ...argv } = pickSettings(template);
  return {
    ...template,
    ...mapStrings(argv, (text) => sealed.get(text) ?? text),
    environment: mapStrings(environment, (text) => {
      const value = sealed.get(text);
      return value === undefined ? text : expandOrKeep(value, () => facts, budget);
    }),
  };
}

function pickSettings({ environment, entrypoint, command }: Settings): Settings {
  return { environment, ...(entrypoint && { entrypoint }), ...(command && { command }) };
}

function parseContent(content: Uint8Array): ReadonlyMap<string, string> {
  try {
    return new Map(
      Object.entries(contentSchema.parse(JSON.parse(new TextDecoder().decode(content)))),
    );
  } catch {
    // The parser's message would quote the secret.
    throw new SecretsError(
      "invalid",
      `The secret at ${sealedSettingsTarget} is not a JSON object of strings. Sync the service's source to restore it.`,
    );
  }
}
