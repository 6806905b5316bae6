import { adminRemedy } from "../../cluster/index.ts";
import { CodedError, messageOf } from "../../kernel/index.ts";
import { quoted } from "../typed-here.ts";
import type { ChosenContext } from "./chosen-context.ts";

/** A daemon sends people to SKEIN_TOKEN, by which a context does not go. */
export function refusedToken({ name, hosts, namespace }: ChosenContext, error: unknown): Error {
  const cause = messageOf(error).replace(` ${adminRemedy}`, "");
  const where = [...hosts.map(quoted), ...(namespace === undefined ? [] : ["-n", namespace])];
  const lines = [
    `The context ${name} is refused. ${cause}`,
    "An admin makes a token on a member, with admin or the lesser role that you need: skein --context local token create --role admin",
    `Put the new one in its place: skein ctx add ${name} ${where.join(" ")} --replace --token-file FILE`,
  ];
  return new CodedError("unauthorized", lines.join("\n"), { cause: error });
}
