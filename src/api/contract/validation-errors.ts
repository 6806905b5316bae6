// Converts zod validation errors to the message and fields of an API error.

import { z } from "zod";
import type { ErrorFields } from "../../model/reasons/codes.ts";

/** Options of a custom issue whose message quotes the input, and so needs no path before it. */
export const quotesInput = { params: { quotesInput: true } } as const;

const maxListedIssues = 50;
const maxFullyCheckedBytes = 16 * 1024;

/** Parse options that stop at the first fault of a large document, which may have millions. */
export function parseOptionsFor(bytes: number): z.core.ParseContextInternal<z.core.$ZodIssue> {
  return { abortEarly: bytes > maxFullyCheckedBytes };
}

/** Formats one line per issue. */
export function formatValidationError({ issues }: z.ZodError): string {
  const more = issues.length - maxListedIssues;
  return issues
    .slice(0, maxListedIssues)
    .map((issue) => {
      const { path, message } = issue;
      const isPlain =
        path.length === 0 || (issue.code === "custom" && issue.params?.["quotesInput"]);
      return isPlain ? message : `${z.core.toDotPath(path)}: ${message}`;
    })
    .concat(more > 0 ? [`and ${more} more`] : [])
    .join("\n");
}

/** An unknown key, kind or role suggests that the client is newer than this daemon. */
export function validationFields({ issues }: z.ZodError): ErrorFields {
  const isUnknown = issues.some(
    ({ code, path }) => code === "unrecognized_keys" || path[0] === "kind" || path[0] === "role",
  );
  return isUnknown ? { reason: "unknown_field" } : {};
}
