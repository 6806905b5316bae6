import { errorFieldsOf } from "../../../api/contract/problem.ts";
import { CodedError, messageOf, quoted } from "../../../lib/index.ts";
import type { ChosenContext } from "./chosen-context.ts";

/**
 * Explains how to replace a context's token. The daemon's remedy names SKEIN_TOKEN, which contexts
 * ignore.
 */
export function refusedToken({ name, hosts, namespace }: ChosenContext, error: unknown): Error {
  const cause = errorFieldsOf(error).details?.summary ?? messageOf(error);
  const where = [...hosts.map(quoted), ...(namespace === undefined ? [] : ["-n", namespace])];
  const lines = [
    `The token of context ${name} was rejected. ${cause}`,
    "Have an admin create a token on a member, with the lowest ROLE that you need (viewer, deploy or admin): skein --context local token create --role ROLE",
    `Then replace the old one: skein ctx add ${name} ${where.join(" ")} --replace --token-file FILE`,
  ];
  return new CodedError("unauthorized", lines.join("\n"), { cause: error });
}
