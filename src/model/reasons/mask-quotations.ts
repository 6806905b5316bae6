import { mask } from "./mask.ts";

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
  // Every hook, and each tool that `runCommand` runs.
  /(\bended with (?:status \w+|SIG[A-Z\d]+): ).+/s,
  // The tools whose callers word the failure themselves.
  /(\b(?:btrfs|chgrp|chown|helm|ip|iptables|kustomize|losetup|mkfs|nft|nsenter|sops|systemctl|u?mount)\b[\w. -]* failed: ).+/s,
  /(\brestic (?:failed on|made no progress on|could not delete from) \S+ ).+/s,
  /(\bCannot (?:fetch \S+:|run \S+ in a sandbox) ).+/s,
  /(\bfailed on [\w-]+: ).+/s,
];

/**
 * Masks quotations in text that has no reason fields: the message of an error, which reaches logs,
 * events and status records as one string.
 */
export function maskLoggedQuotations(text: string): string {
  return quotations.reduce((rest, quotation) => rest.replace(quotation, `$1${mask}`), text);
}
