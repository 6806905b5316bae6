// Verifies an ID token's form, issuer, signature and times. The trust rules check its other claims.

import { decodeJwt, decodeProtectedHeader, errors, type JWTVerifyGetKey, jwtVerify } from "jose";
import { type Abortable, messageOf, raceAbort } from "../../../lib/index.ts";
import { type Claims, quote } from "../match-rules.ts";
import type { IssuerKeys } from "./issuer-keys.ts";

/** No HMAC, whose key an attacker would take from the public key set. */
const algorithms = [
  ...["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"],
  ...["ES256", "ES384", "ES512", "EdDSA", "Ed25519"],
];
const clockToleranceSeconds = 60;

/** An error whose message completes "The ID token was refused: ". */
export class IdTokenError extends Error {}

type VerifyOptions = Abortable & {
  /** Returns undefined unless a rule trusts the issuer, so a token cannot choose what is fetched. */
  readonly findKeys: (issuer: string) => IssuerKeys | undefined;
  readonly now: () => number;
};

/** @throws IdTokenError, KeysUnavailableError */
export async function verifyIdToken(
  idToken: string,
  { findKeys, now, signal }: VerifyOptions,
): Promise<Claims> {
  const { alg, typ = "JWT", kid, iss } = decodeUnverified(idToken);
  if (alg === "none") throw new IdTokenError("it is not signed");
  if (!algorithms.includes(alg ?? ""))
    throw new IdTokenError(`its algorithm ${quote(alg)} is not accepted`);
  // Access tokens and logout tokens are signed with the same keys.
  if (typeof typ !== "string" || typ.toUpperCase() !== "JWT")
    throw new IdTokenError(`its type ${quote(typ)} is not that of an ID token`);
  const keys = typeof iss === "string" ? findKeys(iss) : undefined;
  if (keys === undefined) throw new IdTokenError(`no trust rule has its issuer ${quote(iss)}`);
  const { cached } = keys;
  const claims =
    (cached && (await verifyWith(cached, idToken, now()))) ??
    // The provider may have rotated its keys.
    (await verifyWith(await raceAbort(keys.refresh(), signal), idToken, now()));
  if (claims !== undefined) return claims;
  throw new IdTokenError(`its signature matches no key of the issuer (key ID ${quote(kid)})`);
}

function decodeUnverified(idToken: string) {
  try {
    const { alg, typ, kid } = decodeProtectedHeader(idToken);
    return { alg, typ, kid, iss: decodeJwt(idToken).iss };
  } catch (error) {
    throw new IdTokenError("it is not a JSON Web Token", { cause: error });
  }
}

/** Returns undefined if none of these keys has signed the token. */
async function verifyWith(
  keys: JWTVerifyGetKey,
  idToken: string,
  nowMs: number,
): Promise<Claims | undefined> {
  try {
    const { payload } = await jwtVerify(idToken, keys, {
      algorithms,
      requiredClaims: ["sub", "exp", "iat"],
      clockTolerance: clockToleranceSeconds,
      currentDate: new Date(nowMs),
    });
    return payload;
  } catch (error) {
    if (error instanceof errors.JWKSNoMatchingKey) return undefined;
    if (error instanceof errors.JWSSignatureVerificationFailed) return undefined;
    if (error instanceof errors.JWTExpired) throw new IdTokenError("it has expired");
    throw new IdTokenError(`it is invalid: ${quote(messageOf(error))}`, { cause: error });
  }
}
