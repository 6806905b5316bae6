import { errorFieldsOf } from "../../../api/contract/problem.ts";
import { CodedError, messageOf, quoted } from "../../../lib/index.ts";
import type { ChosenContext } from "./chosen-context.ts";

/** A daemon sends people to SKEIN_TOKEN, by which a context does not go. */
export function refusedToken({ name, hosts, namespace }: ChosenContext, error: unknown): Error {
  const cause = errorFieldsOf(error).details?.summary ?? messageOf(error);
  const where = [...hosts.map(quoted), ...(namespace === undefined ? [] : ["-n", namespace])];
  const lines = [
    `The context ${name} is refused. ${cause}`,
    "An admin makes a token on a member, of the least ROLE that you need (viewer, deploy or admin): skein --context local token create --role ROLE",
    `Put the new one in its place: skein ctx add ${name} ${where.join(" ")} --replace --token-file FILE`,
  ];
  return new CodedError("unauthorized", lines.join("\n"), { cause: error });
}
