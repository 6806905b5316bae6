import { namespaceProblem } from "../../model/state/names.ts";
import { CliError } from "./cli-error.ts";

/**
 * A namespace as somebody typed it. As Compose does with the name of a project, it is refused
 * where it cannot be one and never changed into one that can: nobody would find their services.
 * @throws CliError `usage`
 */
export function checkedNamespace(text: string): string {
  const problem = namespaceProblem(text);
  if (problem !== undefined) throw new CliError("usage", problem);
  return text;
}
