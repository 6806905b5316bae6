// Heuristics that detect and mask secrets by variable name or by format.

import { mask } from "../../model/reasons/mask.ts";

/** Also matches inside a longer word, as in `PGPASSWORD`. */
const secretParts =
  /PASSW(?:OR)?D|PASSPHRASE|SECRET|CREDENTIAL|(?:TOKENS?|(?:API|APP|ACCESS|AUTH|MASTER|PRIVATE|SHARED)KEY|(?:DB|ADMIN|ROOT|SMTP|USER)(?:PASS|PWD?))\b/;
const secretWords =
  /\b(?:PASS|PWD?|KEYS?|SALT|PEPPER|PSK|PIN|JWT|COOKIE|DSN|WEBHOOK|AUTHORIZATION)\b|AUTH$/;
/** Matches names that give a secret's location or settings rather than its value. */
const secretMetadata =
  /\b(?:FILE|PATH|DIR|ENABLED?|LENGTH|TTL|EXPIRY|ALGORITHM|TYPE)$|\bPUBLIC KEY$/;
const booleanValues = /^(?:|true|false|yes|no|on|off)$/i;

/** The first group is kept. Each pattern starts with fixed text, so long values stay cheap. */
const secretPatterns: readonly RegExp[] = [
  // scheme://user:password@host; users often leave `/` and `@` unescaped in passwords.
  /(:\/\/[^\s:/]{0,256}:)(?!\d{1,5}\/)[^\s"]{1,512}(?=@)/g,
  // https://token@host
  /(:\/\/)[\w-]{20,512}(?=@)/g,
  // user:password@tcp(host), as in Go database drivers
  /^(\w{1,64}:)\S{1,512}(?=@(?:tcp|unix)\()/g,
  // In queries, connection strings, options and JSON.
  /((?:passw(?:or)?d|\bpass|pwd|secret|token|(?:api|access|account|secret)[_-]?key)["'\]]{0,2} ?(?:= ?|: |:(?=")))(?:"[^"]{1,4096}"|'[^']{1,4096}'|[^\s&;,"']+)/gi,
  /(\b(?:Bearer|Basic) )[\w.+/=-]{12,}/g,
  /()-----BEGIN [A-Z ]{0,20}PRIVATE KEY[\s\S]*/g,
  // Password hashes, JWTs, and tokens with a well-known prefix.
  /()\$(?:2[aby]|apr1|argon2i?d?|[56y])\$\S{16,}/g,
  /()\b(?:eyJ|gh[pousr]_|github_pat_|glpat-|xox[abps]-|sk-|[sr]k_live_|AIza)[\w.-]{20,}/g,
];

/** Masks a variable's whole value if its name suggests a secret, otherwise only suspect parts. */
export function maskSecretVariable(name: string, value: string): string {
  const words = name
    .replace(/(?<=[a-z])(?=[A-Z])|[\W_\d]+/g, " ")
    .trim()
    .toUpperCase();
  const isSecret =
    (secretParts.test(words) || secretWords.test(words)) && !secretMetadata.test(words);
  return isSecret && !booleanValues.test(value) ? mask : maskSecretsInText(value);
}

/** Masks the parts of a text that look like secrets. */
export function maskSecretsInText(text: string): string {
  // Use NUL as a placeholder: specs never contain it, and later patterns cannot match a part of it.
  const marked = secretPatterns.reduce((rest, pattern) => rest.replace(pattern, "$1\0"), text);
  return marked === text ? text : marked.replaceAll("\0", mask);
}
