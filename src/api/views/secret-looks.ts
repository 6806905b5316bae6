import { mask } from "../../model/reasons/mask.ts";

/** Also within a longer word, as in `PGPASSWORD`. */
const secretParts =
  /PASSW(?:OR)?D|PASSPHRASE|SECRET|CREDENTIAL|(?:TOKENS?|(?:API|APP|ACCESS|AUTH|MASTER|PRIVATE|SHARED)KEY|(?:DB|ADMIN|ROOT|SMTP|USER)(?:PASS|PWD?))\b/;
const secretWords =
  /\b(?:PASS|PWD?|KEYS?|SALT|PEPPER|PSK|PIN|JWT|COOKIE|DSN|WEBHOOK|AUTHORIZATION)\b|AUTH$/;
/** They say where a secret is, or how it is treated. */
const aboutSecrets = /\b(?:FILE|PATH|DIR|ENABLED?|LENGTH|TTL|EXPIRY|ALGORITHM|TYPE)$|\bPUBLIC KEY$/;
const switches = /^(?:|true|false|yes|no|on|off)$/i;

/** The group is what stays. Each begins with a fixed text, so that long values cost little. */
const secretShapes: readonly RegExp[] = [
  // scheme://user:password@host; people leave `/` and `@` in passwords as they are.
  /(:\/\/[^\s:/]{0,256}:)(?!\d{1,5}\/)[^\s"]{1,512}(?=@)/g,
  // https://token@host
  /(:\/\/)[\w-]{20,512}(?=@)/g,
  // user:password@tcp(host), as Go's drivers have it
  /^(\w{1,64}:)\S{1,512}(?=@(?:tcp|unix)\()/g,
  // In queries, connection strings, options and JSON.
  /((?:passw(?:or)?d|\bpass|pwd|secret|token|(?:api|access|account|secret)[_-]?key)["'\]]{0,2} ?(?:= ?|: |:(?=")))(?:"[^"]{1,4096}"|'[^']{1,4096}'|[^\s&;,"']+)/gi,
  /(\b(?:Bearer|Basic) )[\w.+/=-]{12,}/g,
  /()-----BEGIN [A-Z ]{0,20}PRIVATE KEY[\s\S]*/g,
  // Hashes of passwords, web tokens, and tokens that their issuers mark.
  /()\$(?:2[aby]|apr1|argon2i?d?|[56y])\$\S{16,}/g,
  /()\b(?:eyJ|gh[pousr]_|github_pat_|glpat-|xox[abps]-|sk-|[sr]k_live_|AIza)[\w.-]{20,}/g,
];

/** A variable's value as views show it. */
export function shownValue(name: string, value: string): string {
  const words = name
    .replace(/(?<=[a-z])(?=[A-Z])|[\W_\d]+/g, " ")
    .trim()
    .toUpperCase();
  const isSecret =
    (secretParts.test(words) || secretWords.test(words)) && !aboutSecrets.test(words);
  return isSecret && !switches.test(value) ? mask : shownText(value);
}

/** Any text, without the parts that have the shape of a secret. */
export function shownText(text: string): string {
  // No spec has this character, and no later shape takes a part of it for another secret.
  const marked = secretShapes.reduce((rest, shape) => rest.replace(shape, "$1\0"), text);
  return marked === text ? text : marked.replaceAll("\0", mask);
}
