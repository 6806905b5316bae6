import { z } from "zod";

/** What is wrong with a document, a line for each thing. */
export function validationText({ issues }: z.ZodError): string {
  return issues
    .map(({ path, message }) => {
      // What quotes the text that is wrong needs no place to find it by.
      const isPlain = path.length === 0 || message.startsWith('"');
      return isPlain ? message : `${z.core.toDotPath(path)}: ${message}`;
    })
    .join("\n");
}
