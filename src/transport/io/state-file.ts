import { readFileSync } from "node:fs";
import { CodedError } from "../../lib/index.ts";

/** What a node does without one of the files that make it a member. */
const rejoin =
  "Put the file back as it was; or move the whole data directory away and let this machine join anew under another name (--name), with a new token.";

/** Reads a file that must be whole. @throws CodedError that names it, with what to do. */
export function readWhole<Value>(
  file: string,
  parse: (content: Buffer) => Value,
  remedy: string = rejoin,
): Value {
  const content = readFileSync(file);
  try {
    return parse(content);
  } catch (cause) {
    const why = content.byteLength === 0 ? "it is empty" : "its content is unreadable";
    throw new CodedError("damaged_file", `${file} is damaged: ${why}. ${remedy}`, { cause });
  }
}

/** For a file that is gone although what belongs to it is there. */
export function lostFile(file: string): CodedError<"damaged_file"> {
  return new CodedError("damaged_file", `${file} is gone. ${rejoin}`);
}
