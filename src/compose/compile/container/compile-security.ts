import { type FileContext, readReferencedFile } from "../../load/referenced-file.ts";
import type { PositionedText, Section } from "../../load/section.ts";

/** Compiles `security_opt`, sorted so that its order does not change the spec. */
export function compileSecurityOptions(
  service: Section,
  context: FileContext,
): string[] | undefined {
  const options = service
    .texts("security_opt")
    .flatMap((item) => inlineSeccompProfile(item, context) ?? []);
  return options.length === 0 ? undefined : [...new Set(options)].sort();
}

/** The engine expects the content of a seccomp profile, not its path. */
function inlineSeccompProfile(
  { text, position }: PositionedText,
  context: FileContext,
): string | undefined {
  const path = /^seccomp[=:](?!(?:unconfined|builtin)$|\{)(.*)/.exec(text)?.[1];
  if (path === undefined) return text;
  const file = readReferencedFile({ path, position }, context);
  try {
    return file && `seccomp=${JSON.stringify(JSON.parse(file.text.trim()))}`;
  } catch {
    context.diagnostics.problem(
      position,
      `the seccomp profile \`${file?.name}\` is not valid JSON`,
    );
    return undefined;
  }
}
