import { validateNamespaceName } from "../../model/state/validate-names.ts";
import { CliError } from "./cli-error.ts";

/**
 * Validates a namespace. As in Compose, an invalid name is rejected instead of normalized, since
 * users would not find their services under another name.
 *
 * @throws CliError `usage`
 */
export function validateNamespace(text: string): string {
  const problem = validateNamespaceName(text);
  if (problem === undefined) return text;
  const hint = text.endsWith("*") ? ". To limit a token to a prefix, use --namespace-prefix" : "";
  throw new CliError("usage", problem + hint);
}
