// Validates the URL of a repository.

import { CodedError } from "../../../lib/index.ts";

const host = String.raw`(?:\w[\w.-]*|\[[\da-fA-F:.]+\])`;
const user = String.raw`(?:\w[\w.+-]*@)?`;
const path = String.raw`[\w~./%][\w~./%+@=,-]*`;
const https = new RegExp(String.raw`^https://${host}(?::\d{1,5})?/${path}$`);
const ssh = new RegExp(
  String.raw`^(?:ssh://${user}${host}(?::\d{1,5})?/|${user}${host}:(?!//))${path}$`,
);

/** @throws CodedError `usage`, without the URL, which may contain a password. */
export function parseRemoteUrl(url: string): { readonly protocol: "https" | "ssh" } {
  if (https.test(url)) return { protocol: "https" };
  if (ssh.test(url)) return { protocol: "ssh" };
  throw new CodedError(
    "usage",
    /^https:\/\/[^/]*@/.test(url)
      ? "The repository URL contains a user or password. Remove it, and give it as the source's credential."
      : "The repository URL is not supported. Write https://HOST/PATH, ssh://USER@HOST/PATH or USER@HOST:PATH.",
  );
}
