import { type FileContext, readNamedFile } from "../../load/named-file.ts";
import type { Placed, Section } from "../../load/section.ts";

/** Compiles `security_opt`, sorted so that its order does not change the spec. */
export function compileSecurityOptions(
  service: Section,
  context: FileContext,
): string[] | undefined {
  const options = service.texts("security_opt").flatMap((item) => withProfile(item, context) ?? []);
  return options.length === 0 ? undefined : [...new Set(options)].sort();
}

/** The engine expects the content of a seccomp profile, not its path. */
function withProfile({ text, position }: Placed, context: FileContext): string | undefined {
  const path = /^seccomp[=:](?!(?:unconfined|builtin)$|\{)(.*)/.exec(text)?.[1];
  if (path === undefined) return text;
  const file = readNamedFile({ path, position }, context);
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
