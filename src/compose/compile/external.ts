import { readBoolean } from "../../model/spec/values.ts";
import { Section } from "../load/section.ts";

/** Reads the `external` key of a top-level resource: a boolean, or the legacy `{name: NAME}`. */
export function readExternal(section: Section): {
  readonly isExternal: boolean;
  readonly name: string | undefined;
} {
  const said = section.short("external");
  const name = section.text("name");
  if (said instanceof Section) {
    if (!said.has("name")) said.reject("name", "the name of the existing resource");
    return { isExternal: true, name: name ?? said.text("name") };
  }
  const isExternal = said === undefined ? false : readBoolean(said.text);
  if (isExternal === undefined) section.reject("external", "true or false");
  return { isExternal: isExternal ?? false, name };
}
