// Validates image references.

/** One DNS label. */
const host = "[A-Za-z0-9](?:[A-Za-z0-9-]*[A-Za-z0-9])?";
/**
 * A registry needs a dot or a port. Otherwise it is the first path component on the default
 * registry.
 */
const registry = `(?:${host}(?:\\.${host})*:\\d{1,5}|${host}(?:\\.${host})+|localhost)`;
const part = "[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*";
const digest = "(?:sha256|content):[a-f0-9]{64}|sha512:[a-f0-9]{128}";

/** Registry, path, tag and digest, as engines parse them. The path is lower-case. */
const reference = new RegExp(
  `^(?:${registry}/)?${part}(?:/${part})*(?::\\w[\\w.-]{0,127})?(?:@(?:${digest}))?$`,
);
const maxLength = 1_024;

/** Whether the text is a valid image reference. */
export function isImageName(text: string): boolean {
  return text.length <= maxLength && reference.test(text);
}

/** Returns the corrected reference if upper-case letters are its only error. */
export function lowerCaseImageName(text: string): string | undefined {
  const [, name = "", tag = ""] = /^(.*?)((?::[^:/]*)?(?:@.*)?)$/s.exec(text) ?? [];
  const lower = `${name.toLowerCase()}${tag}`;
  return lower !== text && isImageName(lower) ? lower : undefined;
}
