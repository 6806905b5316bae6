import { codeOf, messageOf } from "../../lib/index.ts";
import {
  fillTemplate,
  type TaskTemplate,
  type TemplateFacts,
  valuePath,
} from "../../model/spec/index.ts";
import { usualValueMode, type ValueUse } from "../../model/spec/storage/value-spec.ts";
import { TemplateError } from "../../model/spec/templates/template-syntax.ts";
import { valueKey } from "../../model/state/index.ts";
import { SecretsError } from "./errors.ts";

type OpenedUse = ValueUse & { readonly bytes: Uint8Array; readonly isTemplate: boolean };

/** A file as a container is to find it. */
export type ValueFile = {
  readonly target: string;
  readonly bytes: Uint8Array;
  readonly mode: number;
  readonly uid: number;
  readonly gid: number;
};

type Container = Pick<TaskTemplate, "user" | "environment">;

/** The files of one container, with templates filled in. */
export function filesOf(
  uses: readonly OpenedUse[],
  container: Container,
  facts: TemplateFacts,
): readonly ValueFile[] {
  const [user = 0, group = 0] = (container.user ?? "")
    .split(":")
    .map((part) => (/^\d+$/.test(part) ? Number(part) : 0));
  return uses.map((use) => {
    const { target, mode = usualValueMode, uid = user, gid = group } = use;
    const bytes = use.isTemplate ? filled(use, { uses, container, facts }) : use.bytes;
    return { target, bytes, mode, uid, gid };
  });
}

function filled(
  use: OpenedUse,
  around: {
    readonly uses: readonly OpenedUse[];
    readonly container: Container;
    readonly facts: TemplateFacts;
  },
): Uint8Array {
  const { uses, container, facts } = around;
  const variables = new Map(Object.entries(container.environment));
  // As in Swarm: by target, only what this container has, and as it is stored.
  const embed = (kind: ValueUse["kind"]) => (target: string) => {
    const other = uses.find(
      (each) => each.kind === kind && each.target === valuePath(kind, target),
    );
    if (other !== undefined) return textOf(other);
    // What was asked for is not repeated: it may have been made of a secret.
    const known = uses.filter((each) => each.kind === kind).map((each) => each.target);
    const what = `\`${kind}\` names none of this container's targets (${known.join(", ") || "it has none"})`;
    throw new SecretsError("invalid", what);
  };
  const functions = {
    env: (name: string) => variables.get(name) ?? "",
    secret: embed("secret"),
    config: embed("config"),
  };
  try {
    return new TextEncoder().encode(fillTemplate(textOf(use), facts, functions));
  } catch (error) {
    // The filler names the words that it does not know.
    const isQuoting = use.kind === "secret" && codeOf(error) === "bad_template";
    const line = error instanceof TemplateError && error.line ? `line ${error.line}` : "it";
    const why = isQuoting ? `there is a mistake in ${line}` : messageOf(error);
    throw new SecretsError("invalid", `The ${valueKey(use)} cannot be filled in: ${why}.`);
  }
}

function textOf(use: OpenedUse): string {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(use.bytes);
  } catch {
    const what = `the ${valueKey(use)} is no text in UTF-8`;
    throw new SecretsError("invalid", what);
  }
}
