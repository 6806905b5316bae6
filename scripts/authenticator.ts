// The real authenticator that the test of restricted routes uses.

import { existsSync } from "node:fs";

export const authenticatorPrefix = "/var/cache/skein-test/auth";
export const authenticatorPath = `${authenticatorPrefix}/bin/oauth2-proxy`;

export function findMissingAuthenticatorPackages(): string[] {
  return existsSync(authenticatorPath) ? [] : ["oauth2-proxy=7"];
}
