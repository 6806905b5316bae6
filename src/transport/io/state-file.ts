// Reads the files that hold a node's identity and credentials, with a remedy if one is corrupt or
// missing.

import { existsSync, readFileSync } from "node:fs";
import type { z } from "zod";
import { CodedError } from "../../lib/index.ts";
import { rejoinCommand } from "../../lib/rejoin-command.ts";

const rejoinRemedy = `Restore the file, or rejoin as a new member, which keeps the volumes: ${rejoinCommand}`;

/** Reads and parses a file. @throws CodedError `damaged_file`, with the path and a remedy. */
export function readStateFile<Value>(
  file: string,
  parse: (content: Buffer) => Value,
  remedy: string = rejoinRemedy,
): Value {
  const content = readFileSync(file);
  try {
    return parse(content);
  } catch (cause) {
    const problem = content.byteLength === 0 ? "it is empty" : "its content is unreadable";
    throw new CodedError("damaged_file", `${file} is corrupt: ${problem}. ${remedy}`, { cause });
  }
}

/** Like {@link readStateFile}, for JSON. Returns undefined if the file does not exist. */
export function readJsonStateFile<Value>(file: string, schema: z.ZodType<Value>, remedy?: string) {
  if (!existsSync(file)) return undefined;
  return readStateFile(file, (content) => schema.parse(JSON.parse(content.toString())), remedy);
}

/** Creates the error for a file that is missing although its related files exist. */
export function missingFileError(file: string): CodedError<"damaged_file"> {
  return new CodedError("damaged_file", `${file} is missing. ${rejoinRemedy}`);
}
