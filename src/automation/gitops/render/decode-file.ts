import { decodeText } from "../../../lib/text.ts";
import { renderFailure } from "./rendered.ts";

/** Decodes a file of a commit. @throws RenderError if it is not UTF-8 */
export function decodeFile(name: string, bytes: Uint8Array): string {
  return decodeText(bytes, name, {
    toError: renderFailure,
  });
}
