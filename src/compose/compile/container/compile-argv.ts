import { splitShellWords } from "../../../model/spec/scalars.ts";
import type { Diagnostics } from "../../load/diagnostics.ts";
import type { Section } from "../../load/section.ts";

/** Compiles `command` or `entrypoint`: a list of arguments, or a string with shell quoting. */
export function compileArgv(
  section: Section,
  key: "command" | "entrypoint",
  diagnostics: Diagnostics,
): readonly string[] | undefined {
  const tree = section.tree(key);
  if (tree === undefined || (tree.kind === "scalar" && tree.type === "null")) return undefined;
  if (tree.kind !== "scalar") return section.texts(key).map((word) => word.text);
  const split = splitShellWords(tree.text);
  if (split === undefined) {
    diagnostics.problem(
      tree.position,
      `\`${key}\` has an unclosed quote`,
      "close it, or write the arguments as a list",
    );
  }
  return split;
}
