// Renders the secret and config files of a container.

import type { ExpansionBudget } from "../../lib/expansion-budget.ts";
import { codeOf, messageOf } from "../../lib/index.ts";
import { decodeText } from "../../lib/text.ts";
import {
  expandTemplate,
  resolveValueTarget,
  type TaskTemplate,
  type TemplateContext,
} from "../../model/spec/index.ts";
import { defaultValueMode, type ValueMount } from "../../model/spec/storage/stored-value-spec.ts";
import { createTemplateBudget } from "../../model/spec/templates/expand-template.ts";
import { TemplateError } from "../../model/spec/templates/template-syntax.ts";
import { storedValueKey } from "../../model/state/index.ts";
import { SecretsError } from "./errors.ts";

type OpenedUse = ValueMount & { readonly bytes: Uint8Array; readonly isTemplate: boolean };

/** A secret or config file, as the container sees it. */
export type SecretFile = {
  readonly target: string;
  readonly bytes: Uint8Array;
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
};

type Container = Pick<TaskTemplate, "user" | "environment">;

/** Returns the files of one container, with templates expanded. */
export function renderSecretFiles(
  uses: readonly OpenedUse[],
  container: Container,
  facts: TemplateContext,
): readonly SecretFile[] {
  const [user = 0, group = 0] = (container.user ?? "")
    .split(":")
    .map((part) => (/^\d+$/.test(part) ? Number(part) : 0));
  const budget = createTemplateBudget();
  return uses.map((use) => {
    const { target, mode = defaultValueMode, uid = user, gid = group } = use;
    const bytes = use.isTemplate
      ? renderTemplate(use, { uses, container, facts, budget })
      : use.bytes;
    return { target, bytes, mode, uid, gid };
  });
}

function renderTemplate(
  use: OpenedUse,
  context: {
    readonly uses: readonly OpenedUse[];
    readonly container: Container;
    readonly facts: TemplateContext;
    readonly budget: ExpansionBudget;
  },
): Uint8Array {
  const { uses, container, facts, budget } = context;
  const variables = new Map(Object.entries(container.environment));
  // As in Swarm: looked up by target, limited to this container, and not expanded recursively.
  const embed = (kind: ValueMount["kind"]) => (target: string) => {
    const other = uses.find(
      (each) => each.kind === kind && each.target === resolveValueTarget(kind, target),
    );
    if (other !== undefined) return readText(other);
    // The argument is not quoted, since it may be derived from a secret.
    const known = uses.filter((each) => each.kind === kind).map((each) => each.target);
    const message = `\`${kind}\` refers to none of this container's targets (${known.join(", ") || "it has none"})`;
    throw new SecretsError("invalid", message);
  };
  const functions = {
    env: (name: string) => variables.get(name) ?? "",
    secret: embed("secret"),
    config: embed("config"),
  };
  try {
    return new TextEncoder().encode(expandTemplate(readText(use), facts, functions, budget));
  } catch (error) {
    // Template errors quote unknown tokens, which would leak part of a secret.
    const mayLeak = use.kind === "secret" && codeOf(error) === "bad_template";
    const line =
      error instanceof TemplateError && error.line ? `line ${error.line}` : "the template";
    const reason = mayLeak ? `syntax error in ${line}` : messageOf(error);
    throw new SecretsError(
      "invalid",
      `Cannot render ${storedValueKey(use)}: ${reason}. Correct the template, then deploy again.`,
    );
  }
}

function readText(use: OpenedUse): string {
  return decodeText(use.bytes, storedValueKey(use), {
    isVerbatim: true,
    toError: () => new SecretsError("invalid", `${storedValueKey(use)} is not valid UTF-8`),
  });
}
