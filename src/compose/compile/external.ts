import { readBoolean } from "../../model/spec/scalars.ts";
import { Section } from "../load/section.ts";

/** Reads the `external` key of a top-level resource: a boolean, or the legacy `{name: NAME}`. */
export function readExternal(section: Section): {
  readonly isExternal: boolean;
  readonly name: string | undefined;
} {
  const value = section.short("external");
  const name = section.text("name");
  if (value instanceof Section) {
    if (!value.has("name")) value.reject("name", "the name of the existing resource");
    return { isExternal: true, name: name ?? value.text("name") };
  }
  const isExternal = value === undefined ? false : readBoolean(value.text);
  if (isExternal === undefined) section.reject("external", "true or false");
  return { isExternal: isExternal ?? false, name };
}
