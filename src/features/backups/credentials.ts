// Parses the secret of a backup repository. No error quotes a value.

import { BackupError } from "./errors.ts";

/** Other variables of restic would run commands, read files or redirect the backup. */
const keys = [
  "RESTIC_PASSWORD",
  "AWS_ACCESS_KEY_ID",
  "AWS_SECRET_ACCESS_KEY",
  "AWS_SESSION_TOKEN",
  "AWS_DEFAULT_REGION",
  "CA_CERTIFICATE",
  "SSH_PRIVATE_KEY",
  "SSH_HOST_KEY",
] as const;

type Key = (typeof keys)[number];
export type Credentials = { readonly [Each in Key]?: string };

/** A comment, or an assignment. A value in quotes or of PEM blocks may span lines. */
const entry =
  /\s*(?:#.*|(?:export +)?(\w+)[ \t]*=[ \t]*(?:"([^"]*)"|'([^']*)'|((?:\s*-----BEGIN [\s\S]+?-----END [A-Z ]+-----)+|.*)))[ \t]*(?:#.*)?(?:\n|$)/gy;
/** Distinguishes an assignment, also a mistyped one, from a password that contains `=` or `:`. */
const assignment = /\b(?:(?:RESTIC|AWS|SSH)_[A-Z_]+|CA_CERTIFICATE|PASSWORD)["']?\s*[=:]/i;

/** Accepts a bare password or KEY=VALUE lines, and requires the keys that the address needs. */
export function parseCredentials(secret: string, address: string): Credentials {
  const invalid = (problem: string) =>
    new BackupError("invalid", `The secret for ${address} ${problem}.`);
  const text = secret.replace(/\r\n?/g, "\n").trim();
  if (text.includes("\0")) throw invalid("contains a NUL byte. Save it as UTF-8 text");
  const isBare = !text.includes("\n") && !assignment.test(text);
  const credentials = isBare ? { RESTIC_PASSWORD: text } : parseLines(text, invalid);
  if (credentials.CA_CERTIFICATE && !credentials.CA_CERTIFICATE.includes("-----BEGIN "))
    throw invalid(
      "has no certificate in CA_CERTIFICATE. Give the PEM text itself, not a file name",
    );
  const missing = requiredKeys(address).filter((key) => !credentials[key]);
  if (missing.length === 0) return credentials;
  throw invalid(
    `lacks ${missing.join(" and ")}. Write one KEY=VALUE line for each of ${requiredKeys(address).join(", ")}`,
  );
}

function parseLines(text: string, invalid: (problem: string) => Error): Credentials {
  const credentials: { [Each in Key]?: string } = {};
  let offset = 0;
  const line = () => text.slice(0, offset + text.slice(offset).search(/\S/)).split("\n").length;
  for (const [whole, name, ...values] of text.matchAll(entry)) {
    const key = keys.find((each) => each === (name === "AWS_REGION" ? "AWS_DEFAULT_REGION" : name));
    if (name !== undefined && key === undefined) {
      const subject = assignment.test(`${name}=`)
        ? `the unsupported key ${name}`
        : "an unknown key";
      throw invalid(`has ${subject} in line ${line()}. Use only ${keys.join(", ")}`);
    }
    const value = values[0] ?? values[1] ?? values[2]?.trim() ?? "";
    // Tools disagree on this, and a misread password shows only when the backup is needed.
    if (/[ \t]#/.test(values[2] ?? ""))
      throw invalid(`has a # in line ${line()} that may begin a comment. Put the value in quotes`);
    if (key !== undefined && (credentials[key] ?? value) !== value)
      throw invalid(`sets ${key} again in line ${line()}. Keep one`);
    if (key !== undefined) credentials[key] = value;
    offset += whole.length;
  }
  if (offset === text.length) return credentials;
  throw invalid(
    `has no KEY=VALUE in line ${line()}. Write it so, with a value of several lines in quotes`,
  );
}

/** Without keys, restic and ssh would look for the credentials of the host or its cloud instance. */
export function requiredKeys(address: string): readonly Key[] {
  if (address.startsWith("s3:"))
    return ["RESTIC_PASSWORD", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"];
  if (address.startsWith("sftp:")) return ["RESTIC_PASSWORD", "SSH_PRIVATE_KEY", "SSH_HOST_KEY"];
  return ["RESTIC_PASSWORD"];
}

/** Removes credentials from a program's output, since a server may echo them. */
export function redactCredentials(output: string, credentials: Credentials): string {
  const { AWS_DEFAULT_REGION: _region, ...secrets } = credentials;
  return Object.values(secrets)
    .filter((value) => value !== "")
    .sort((a, b) => b.length - a.length)
    .reduce((text, value) => text.replaceAll(value, "***"), output);
}
