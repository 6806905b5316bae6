// Syntax rules for names, labels and ports.

import type { Findings } from "./findings.ts";

const label = "[a-z0-9](?:[-a-z0-9]*[a-z0-9])?";
const subdomain = `${label}(?:\\.${label})*`;
const word = "[A-Za-z0-9](?:[-\\w.]{0,61}[A-Za-z0-9])?";
const ends = "starting and ending with a letter or digit";

function rule(pattern: string, maxLength: number, description: string) {
  return { pattern: new RegExp(`^(?:${pattern})$`), maxLength, description };
}

const nameRules = {
  dnsLabel: rule(label, 63, `at most 63 lower-case letters, digits and "-", ${ends}`),
  serviceName: rule(
    `(?=[a-z])${label}`,
    63,
    `at most 63 lower-case letters, digits and "-", starting with a letter and not ending with "-"`,
  ),
  dnsSubdomain: rule(
    subdomain,
    253,
    `at most 253 lower-case letters, digits, "-" and ".", ${ends}`,
  ),
  pathSegment: rule(
    "(?!\\.\\.?$)[^/%\\x00-\\x1f]+",
    253,
    `at most 253 characters other than "/" and "%"`,
  ),
  portName: rule(
    `(?=.*[a-z])(?!.*--)${label}`,
    15,
    `at most 15 lower-case letters, digits and single "-", with at least one letter, ${ends}`,
  ),
  labelKey: rule(
    `(?:${subdomain}/)?${word}`,
    317,
    `an optional domain and "/", then at most 63 letters, digits, "-", "_" and ".", ${ends}`,
  ),
  labelValue: rule(`(?:${word})?`, 63, `at most 63 letters, digits, "-", "_" and ".", ${ends}`),
  dataKey: rule(
    "(?!\\.\\.|\\.$)[-\\w.]+",
    253,
    `at most 253 letters, digits, "-", "_" and ".", not starting with ".."`,
  ),
};

export type NameRule = keyof typeof nameRules;

export function isName(kind: NameRule, text: string): boolean {
  return text.length <= nameRules[kind].maxLength && nameRules[kind].pattern.test(text);
}

/** An absent value is reported as required. */
export function checkName(
  findings: Findings,
  path: string,
  text: string | undefined,
  kind: NameRule,
): void {
  if (text === undefined) findings.required(path);
  else if (!isName(kind, text)) findings.invalid(path, text, `use ${nameRules[kind].description}`);
}

export function checkLabels(
  findings: Findings,
  path: string,
  labels: Readonly<Record<string, string>> = {},
): void {
  for (const [key, value] of Object.entries(labels)) {
    checkName(findings, path, key, "labelKey");
    checkName(findings, path, value, "labelValue");
  }
}

const maxAnnotationLength = 256 * 1024;

export function checkAnnotations(
  findings: Findings,
  path: string,
  annotations: Readonly<Record<string, string>> = {},
): void {
  let length = 0;
  for (const [key, value] of Object.entries(annotations)) {
    checkName(findings, path, key.toLowerCase(), "labelKey");
    length += key.length + value.length;
  }
  if (length > maxAnnotationLength)
    findings.add("FieldValueTooLong", path, `Too long: the limit is ${maxAnnotationLength} bytes`);
}

/** Checks a port number or port name. */
export function checkPort(findings: Findings, path: string, port: number | string = 0): void {
  if (typeof port === "string") checkName(findings, path, port, "portName");
  else if (port < 1 || port > 65_535) findings.invalid(path, port, "use a port from 1 to 65535");
}
