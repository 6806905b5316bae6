/** A name in DNS, or one of its parts. */
const host = "[A-Za-z0-9](?:[A-Za-z0-9-]*[A-Za-z0-9])?";
/** Without a dot or a port it would be the first part of the path, on the usual registry. */
const registry = `(?:${host}(?:\\.${host})*:\\d{1,5}|${host}(?:\\.${host})+|localhost)`;
const part = "[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*";
const digest = "(?:sha256|content):[a-f0-9]{64}|sha512:[a-f0-9]{128}";

/** Registry, path, tag and digest as engines read them; the path is lower-case. */
const reference = new RegExp(
  `^(?:${registry}/)?${part}(?:/${part})*(?::\\w[\\w.-]{0,127})?(?:@(?:${digest}))?$`,
);
const maxLength = 1_024;

/** Whether an image can have that name. */
export function isImageName(text: string): boolean {
  return text.length <= maxLength && reference.test(text);
}

/** The same name as it can be, where only its capitals are wrong. */
export function lowerCaseImageName(text: string): string | undefined {
  const [, name = "", tag = ""] = /^(.*?)((?::[^:/]*)?(?:@.*)?)$/s.exec(text) ?? [];
  const lower = `${name.toLowerCase()}${tag}`;
  return lower !== text && isImageName(lower) ? lower : undefined;
}
