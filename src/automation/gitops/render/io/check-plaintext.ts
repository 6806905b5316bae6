// Keeps decrypted values out of the parts of the cluster's state that are not encrypted.

import { listStrings } from "../list-strings.ts";
import { renderFailure } from "../rendered.ts";
import type { RenderContext } from "./render-context.ts";

/** Their values are Skein's or Kubernetes' own words, which a decrypted value may happen to equal. */
const enumeratedField =
  /(?:^|\.)(?:apiVersion|kind|namespace|mode|order|protocol|condition|role|failureAction|\w+Policy)$/;
const freeFormMap = /(?:^|\.)(?:data|environment|labels|annotations|options)\./;

/** Refuses the first decrypted value in `stored`, or warns of it if the source allows that. */
export function checkPlaintext(
  { decryptor, settings, warn }: RenderContext,
  subject: string,
  stored: object,
): void {
  if (decryptor.plaintexts.size === 0) return;
  const found = listStrings(stored)
    .filter(({ path }) => freeFormMap.test(path) || !enumeratedField.test(path))
    .find(({ text }) => decryptor.reveals(text));
  if (found === undefined) return;
  const problem = `${subject}: ${found.path} has a decrypted value, which is stored unencrypted there. Read it from a secret or a secret's variable, or commit it unencrypted`;
  if (settings.refusesPlaintext)
    throw renderFailure(`${problem}. An admin can accept it with --allow-plaintext.`);
  warn(problem);
}
