import { mask } from "../mask.ts";

/** Patterns for log text that quotes a command or its output. The first group is kept. */
const quotations: readonly RegExp[] = [
  /((?:The command|The (?:health )?check of the image) ended with exit code -?\d+[.;] ).+/is,
  /(It ended with status -?\d+[.;] It printed last: ).+/is,
  /(\bhook \d+ \()[^)]*/g,
  // The engine may repeat the command, and a sentence may be cut off within it.
  /(\bexec: )".*?(?=: (?:executable file not found|no such file|permission denied)|$)/gs,
  /(\bThe command ).*(?= is not an executable)/gis,
  // The same, where it was cut off before its verb.
  /((?:^|: )The command )(?!ended |\S+ is missing|.* is not an executable).+/is,
  /(\bGET [^\s?]*\?)\S+/g,
  /(\bprinted last: |\bafter printing ).+/is,
];

/** Masks quotations in the log of an older daemon, whose records have no reason fields. */
export function maskLoggedQuotations(text: string): string {
  return quotations.reduce((rest, quotation) => rest.replace(quotation, `$1${mask}`), text);
}
